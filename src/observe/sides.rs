//! Detects a split brain. A side is a group of members that serve under one leader.

use super::Evidence;
use super::responses::EndpointResponses;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::{Cause, CauseKind, MemberHealth, MemberListView, MemberState, Role};
use crate::cluster::side::ServingSide;
use crate::op::comparison::host_or_endpoint;

/// Groups the serving members by leader. Members that report different leaders during an election count as one side.
pub(super) fn find_serving_sides(cluster: &ClusterConfig, endpoints: &[EndpointResponses]) -> Vec<ServingSide> {
    let mut by_leader: Vec<(ServingSide, bool)> = Vec::new();
    for endpoint in endpoints {
        let Some(own) = side_from_endpoint(cluster, endpoint) else { continue };
        let is_same = |side: &ServingSide| (side.cluster_id, side.leader) == (own.cluster_id, own.leader);
        match by_leader.iter_mut().find(|(side, _)| is_same(side)) {
            Some((side, serves)) => {
                *serves |= endpoint.confirms_quorum();
                merge(side, own);
            }
            None => by_leader.push((own, endpoint.confirms_quorum())),
        }
    }
    let mut sides: Vec<ServingSide> = Vec::new();
    for (own, _) in by_leader.into_iter().filter(|(_, serves)| *serves) {
        match sides.iter_mut().find(|side| side.cluster_id == own.cluster_id && !side.is_fork_of(&own)) {
            Some(side) => merge(side, own),
            None => sides.push(own),
        }
    }
    sides
}

fn side_from_endpoint(cluster: &ClusterConfig, endpoint: &EndpointResponses) -> Option<ServingSide> {
    let status = endpoint.status_ok()?;
    let members = endpoint.member_list().unwrap_or_default();
    // The endpoint may be a load balancer.
    let own = members.iter().find(|member| member.id.0 == status.member_id);
    let host = own.and_then(|member| cluster.host_of_member(member)).or_else(|| cluster.host_of_url(&endpoint.url));
    Some(ServingSide {
        cluster_id: Id(status.cluster_id),
        leader: status.leader?,
        places: vec![host.map_or_else(|| endpoint.url.clone(), |host| host.name.clone())],
        members: members.iter().map(|member| member.id).collect(),
        revision: status.revision,
    })
}

fn merge(side: &mut ServingSide, other: ServingSide) {
    side.places.extend(other.places);
    side.places.sort_unstable();
    side.places.dedup();
    side.members.extend(other.members);
    side.members.sort_unstable();
    side.members.dedup();
    side.revision = side.revision.max(other.revision);
}

/// Merges the sides of a split brain that a second survey did not confirm. Removing the leader during a survey causes
/// such a false positive.
pub(super) fn dismiss_fork(evidence: &mut Evidence) {
    let id = evidence.observed.cluster_id;
    let own = evidence.observed.sides.extract_if(.., |side| Some(side.cluster_id) == id);
    let merged = own.reduce(|mut side, other| {
        merge(&mut side, other);
        side
    });
    evidence.observed.sides.extend(merged);
}

/// Picks the side whose member list matches the rows, and marks the members of all other sides as unhealthy.
pub(super) fn mark_fork(evidence: &mut Evidence) {
    let observed = &mut evidence.observed;
    let listed: Vec<Id> = observed.members.iter().filter_map(|state| Some(state.member.as_ref()?.id)).collect();
    let forks: Vec<ServingSide> = observed.forks().into_iter().cloned().collect();
    let has_the_list =
        |side: &&ServingSide| side.members.len() == listed.len() && listed.iter().all(|id| side.members.contains(id));
    let Some(shown) = forks.iter().find(has_the_list).or(forks.first()) else { return };
    (observed.leader, observed.read_revision) = (Some(shown.leader), Some(shown.revision));
    merge_duplicate_rows(&mut observed.members);
    for state in &mut observed.members {
        let Some(side) = forks.iter().find(|side| side.places.contains(&host_or_endpoint(state))) else { continue };
        if let Some(member) = state.member.as_ref().filter(|member| !member.learner) {
            state.role = Some(if member.id == side.leader { Role::Leader } else { Role::Follower });
        }
        if side == shown {
            state.own_list = MemberListView::Same;
        } else {
            state.standing = MemberHealth::Unhealthy;
            state.cause = Some(Cause::new(CauseKind::Etcd, "etcd serves a separate cluster with the same ID"));
            state.own_list = MemberListView::Other("a cluster of its own".to_owned());
        }
    }
    evidence.other_member_lists.clear();
}

/// A host that the other side has added again responds with a new ID, so it has a second row without a member.
fn merge_duplicate_rows(rows: &mut Vec<MemberState>) {
    let listed: Vec<String> =
        rows.iter().filter(|row| row.member.is_some()).filter_map(|row| row.host.clone()).collect();
    let is_second =
        |row: &mut MemberState| row.member.is_none() && row.host.as_ref().is_some_and(|host| listed.contains(host));
    for second in rows.extract_if(.., is_second).collect::<Vec<_>>() {
        if let Some(row) = rows.iter_mut().find(|row| row.host == second.host && row.revision.is_none()) {
            *row = MemberState { member: row.member.take(), role: row.role, ..second };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::known_runs::tests::cluster;
    use crate::observe::sample::member;
    use crate::op::EtcdResponse;
    use crate::op::etcd::EndpointStatus;

    /// The hosts of each side. Each tuple holds a member's leader, its member list, and whether it serves reads.
    fn sides(responses: [(u64, &[u64], bool); 3]) -> Vec<String> {
        let endpoint = |(number, (leader, list, serves)): (u64, (u64, &[u64], bool))| {
            let status =
                EndpointStatus { cluster_id: 7, member_id: number, leader: Some(Id(leader)), ..Default::default() };
            let list: Vec<_> = list.iter().copied().map(member).collect();
            EndpointResponses {
                status: Some(Ok((status, 1.0))),
                members: Some(Ok((Id(7), list.into()))),
                read: serves.then_some(Ok(EtcdResponse::ReadDenied)),
                ..EndpointResponses::new(&format!("http://etcd-{number}:2379"), true, None)
            }
        };
        let endpoints: Vec<_> = (1..).zip(responses).map(endpoint).collect();
        find_serving_sides(&cluster(), &endpoints).iter().map(|side| side.places.join(" ")).collect()
    }

    #[test]
    fn second_side_needs_a_serving_unlisted_leader() {
        let all = &[1, 2, 3][..];
        assert_eq!(sides([(1, all, true), (1, all, false), (3, &[3], true)]), ["etcd-1 etcd-2", "etcd-3"]);
        assert_eq!(sides([(1, all, true), (1, all, true), (3, all, true)]), ["etcd-1 etcd-2 etcd-3"], "an election");
        assert_eq!(sides([(1, &[1, 2], true), (1, &[1, 2], true), (3, all, false)]), ["etcd-1 etcd-2"], "removed");
    }
}
