//! Checks right before every change that the cluster matches the plan's model.

use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;

/// Describes the first difference from the model that forbids the change.
///
/// `down`: hosts whose member may have been stopped by another call of the same step.
pub fn find_mismatch(model: &Model, observed: &Observed, down: &[String]) -> Option<String> {
    if !observed.member_list_known {
        let expects_quorum = mark_down(model, down).has_quorum();
        return expects_quorum.then(|| "no member returns the member list".to_owned());
    }
    if let (Some(planned), Some(found)) = (model.cluster_id, observed.cluster_id)
        && planned != found
    {
        return Some(format!("the cluster ID is {found}, but the plan expects {planned}"));
    }

    let now = observed.model();
    compare_members(model, &now).or_else(|| compare_healthy_voters(model, &now, down))
}

fn compare_members(model: &Model, now: &Model) -> Option<String> {
    for planned in &model.members {
        let found = now.members.iter().find(|found| match planned.id {
            Some(id) => found.id == Some(id),
            None => found.peer_urls == planned.peer_urls,
        });
        let Some(found) = found else {
            return Some(format!("{} is no longer a member", planned.name));
        };

        if found.learner != planned.learner {
            let is = if found.learner { "a learner" } else { "a voter" };
            return Some(format!("{} is {is}, which the plan does not expect", planned.name));
        }
    }

    if now.members.len() != model.members.len() {
        return Some(format!("{} members, the plan expects {}", now.members.len(), model.members.len()));
    }
    None
}

/// Only voters that this step has stopped may be down in addition to the planned number.
fn compare_healthy_voters(model: &Model, now: &Model, down: &[String]) -> Option<String> {
    // Without quorum, even running voters report as unhealthy.
    if !model.has_quorum() {
        return None;
    }

    let is_stopped_by_step = |member: &ModelMember| find_host(member, model).is_some_and(|host| down.contains(host));
    let stopped = now.voters().filter(|member| !member.up && is_stopped_by_step(member)).count();
    let expected = model.healthy_voters().saturating_sub(stopped);
    if now.healthy_voters() < expected {
        return Some(format!("{} healthy voters, the plan expects at least {expected}", now.healthy_voters()));
    }
    None
}

/// The host of an unreachable member may be known only from the model.
fn find_host<'m>(member: &'m ModelMember, model: &'m Model) -> Option<&'m String> {
    let planned = model.members.iter().find(|planned| planned.id == member.id);
    member.host.as_ref().or_else(|| planned?.host.as_ref())
}

/// Returns an error message if stopping this host would lose quorum. Counting healthy voters is not enough, because
/// different ones may be up than planned.
pub fn check_quorum_loss(observed: &Observed, host: &str) -> Option<String> {
    let now = observed.model();
    let after_stop = mark_down(&now, &[host.to_owned()]);
    if !now.has_quorum() || after_stop.has_quorum() {
        return None;
    }

    Some(format!(
        "quorum would be lost without {host} ({} of {} voters up, {} needed)",
        now.healthy_voters(),
        now.voter_count(),
        now.quorum_size()
    ))
}

/// Returns an error message if members are missing or the cluster ID has changed. An unknown member list is not an
/// error.
pub fn describe_removed_members(model: &Model, observed: &Observed) -> Option<String> {
    if !observed.member_list_known {
        return None;
    }
    if let (Some(planned), Some(found)) = (model.cluster_id, observed.cluster_id)
        && planned != found
    {
        return Some(format!("the members formed a separate cluster with ID {found} instead of {planned}"));
    }

    let is_gone = |member: &&ModelMember| member.id.is_some_and(|id| observed.by_id(id).is_none());
    let gone: Vec<&str> = model.members.iter().filter(is_gone).map(|member| member.name.as_str()).collect();
    (!gone.is_empty()).then(|| format!("{} is no longer a member", gone.join(", ")))
}

/// Whether a step that removes members has removed some of them, and no other member is missing.
pub fn is_removal_in_progress(before: &Model, after: &Model, observed: &Observed) -> bool {
    let now = observed.model();
    now.members.len() < before.members.len() && has_all_members(before, &now) && has_all_members(&now, after)
}

/// Whether `model` has every member of `subset`.
fn has_all_members(model: &Model, subset: &Model) -> bool {
    subset.members.iter().all(|member| model.members.iter().any(|known| known.id == member.id))
}

/// The model with the members on these hosts down.
pub fn mark_down(model: &Model, down: &[String]) -> Model {
    let mut left = model.clone();
    for host in down {
        if let Some(member) = left.on_host_mut(host) {
            member.up = false;
        }
    }
    left
}

#[cfg(test)]
mod tests {
    use super::{check_quorum_loss, find_mismatch, is_removal_in_progress};
    use crate::cluster::member::{Id, Member};
    use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};

    fn observed(up: &[bool]) -> Observed {
        let members = up.iter().enumerate().map(|(index, up)| MemberState {
            member: Some(Member {
                id: Id(index as u64 + 1),
                name: format!("etcd-{index}"),
                peer_urls: vec![format!("http://{index}:2380")],
                client_urls: Vec::new(),
                learner: false,
            }),
            host: Some(format!("host-{index}")),
            standing: if *up { MemberHealth::Healthy } else { MemberHealth::Unreachable },
            role: Some(Role::Follower),
            ..MemberState::unreachable("")
        });
        Observed { members: members.collect(), member_list_known: true, ..Observed::default() }
    }

    #[test]
    fn stop_is_refused_if_a_different_voter_is_down() {
        let planned = observed(&[false, true, true]).model();
        let swapped = observed(&[true, false, true]);
        assert_eq!(find_mismatch(&planned, &swapped, &[]), None, "as many are up as planned");
        assert!(check_quorum_loss(&swapped, "host-0").unwrap().contains("quorum would be lost without host-0"));
        assert_eq!(check_quorum_loss(&swapped, "host-1"), None, "it is down already");
        assert_eq!(check_quorum_loss(&observed(&[true, true, true]), "host-0"), None);
    }

    /// `force-new-cluster` has removed the other voters but left a learner, which the same step removes next.
    #[test]
    fn partial_removal_allows_only_planned_members_to_be_missing() {
        let model = |count| observed(&[true, true, true][..count]).model();
        let two = observed(&[true, true]);
        assert!(is_removal_in_progress(&model(3), &model(1), &two));
        assert!(!is_removal_in_progress(&model(3), &model(3), &two), "it removes no member");
        assert!(!is_removal_in_progress(&model(1), &model(1), &two));
    }

    #[test]
    fn a_failed_voter_forbids_the_change_unless_this_step_stopped_it() {
        let planned = observed(&[true, true, true]).model();
        assert_eq!(find_mismatch(&planned, &observed(&[true, true, true]), &[]), None);
        assert!(find_mismatch(&planned, &observed(&[true, true, false]), &[]).is_some());
        let third = ["host-2".to_owned()];
        assert_eq!(find_mismatch(&planned, &observed(&[true, true, false]), &third), None);
        assert!(find_mismatch(&planned, &observed(&[true, false, true]), &third).is_some());
        let mut silent = observed(&[true, true, false]);
        silent.members[2].host = None;
        assert_eq!(find_mismatch(&planned, &silent, &third), None, "its answers had told where it is");
        assert!(find_mismatch(&planned, &observed(&[true, true]), &[]).unwrap().contains("no longer a member"));
        assert!(find_mismatch(&planned, &observed(&[true, true, true, true]), &[]).unwrap().contains("4 members"));
    }
}
