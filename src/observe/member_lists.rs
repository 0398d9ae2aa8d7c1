//! The member lists that endpoints report, which may differ.

use std::borrow::Cow;

use super::responses::EndpointResponses;
use crate::base::printable::escape_line;
use crate::base::sort::StableSort;
use crate::cluster::member::{EtcdMember, Id, Member};
use crate::cluster::observed::MemberListView;
use crate::op::HttpResponse;

/// One version of the member list.
pub(super) struct MemberListVersion {
    pub(super) cluster_id: Option<Id>,
    pub(super) members: Vec<Member>,
    /// The indexes of the endpoints that report it.
    pub(super) sources: Vec<usize>,
    knows_leader: bool,
    term: u64,
}

/// All versions of the member list, the most credible first.
pub(super) fn rank_member_lists(endpoints: &[EndpointResponses]) -> Vec<MemberListVersion> {
    let mut views: Vec<MemberListVersion> = Vec::new();
    for (index, endpoint) in endpoints.iter().enumerate() {
        let status = endpoint.status_ok();
        let (cluster_id, members) = match (&endpoint.members, &endpoint.peer_members) {
            (Some(Ok((id, members))), _) => (Some(*id), Cow::from(&**members)),
            (_, Some(Ok(response))) => match parse_peer_members(response) {
                Some(members) => (status.map(|status| Id(status.cluster_id)), Cow::from(members)),
                None => continue,
            },
            _ => continue,
        };

        let mut set: Vec<(Id, bool)> = members.iter().map(|member| (member.id, member.learner)).collect();
        set.sort_unstable();
        let same = |view: &&mut MemberListVersion| {
            (view.cluster_id == cluster_id || cluster_id.is_none() || view.cluster_id.is_none())
                && view.members.iter().map(|member| (member.id, member.learner)).eq(set.iter().copied())
        };

        let knows_leader = status.is_some_and(|status| status.leader.is_some());
        let term = status.map_or(0, |status| status.raft_term);
        if let Some(view) = views.iter_mut().find(same) {
            // The members are the same, but an endpoint may have learned of a new name or URL later than another.
            if knows_leader && !view.knows_leader || knows_leader == view.knows_leader && term > view.term {
                view.members = sort_by_id(members);
            }
            view.cluster_id = view.cluster_id.or(cluster_id);
            view.sources.push(index);
            view.knows_leader |= knows_leader;
            view.term = view.term.max(term);
        } else {
            views.push(MemberListVersion {
                cluster_id,
                members: sort_by_id(members),
                sources: vec![index],
                knows_leader,
                term,
            });
        }
    }

    // The term comes last, because an isolated member raises its own: a known leader and the number of endpoints count more.
    views.stable_sort_by_key(|view| {
        let is_configured = view.sources.iter().any(|index| endpoints[*index].configured);
        (!view.knows_leader, std::cmp::Reverse((view.sources.len(), is_configured, view.term)))
    });
    views
}

/// The parts of a list that must be the same on all members.
fn comparable_fields(members: &[Member]) -> Vec<(Id, Vec<&str>, bool)> {
    let mut rows = Vec::new();
    for member in members {
        let mut urls: Vec<&str> = member.peer_urls.iter().map(|url| url.trim_end_matches('/')).collect();
        urls.sort_unstable();
        rows.push((member.id, urls, member.learner));
    }
    rows.stable_sort_by_key(|(id, ..)| *id);
    rows
}

fn lists_agree(one: &[Member], other: &[Member]) -> bool {
    // Most lists are identical: that is cheaper to find out.
    one == other || comparable_fields(one) == comparable_fields(other)
}

/// The list that most endpoints report. The leader's list breaks ties.
pub(super) fn most_reported_list(endpoints: &[EndpointResponses], cluster_id: Option<Id>) -> Option<&[Member]> {
    let mut lists: Vec<(&[Member], usize, bool)> = Vec::new();
    for endpoint in endpoints {
        let Some(Ok((id, members))) = &endpoint.members else {
            continue;
        };
        if cluster_id.is_some_and(|ours| ours != *id) {
            continue;
        }
        let leads = endpoint.status_ok().is_some_and(|status| status.leader == Some(Id(status.member_id)));
        match lists.iter_mut().find(|(known, ..)| lists_agree(known, members)) {
            Some((_, count, led)) => {
                *count += 1;
                *led |= leads;
            }
            None => lists.push((&**members, 1, leads)),
        }
    }
    let most = lists.into_iter().max_by_key(|(_, count, led)| (*count, *led));
    most.map(|(members, ..)| members)
}

/// How one member's list differs from the common one.
pub(super) fn compare_lists(own: &[Member], common: &[Member]) -> MemberListView {
    if lists_agree(own, common) {
        return MemberListView::Same;
    }

    let mine = comparable_fields(own);
    let theirs = comparable_fields(common);
    let named = |id: Id| {
        let member = own.iter().chain(common).find(|member| member.id == id);
        member.map_or_else(|| id.to_string(), |member| format!("{id} ({})", member_label(member)))
    };

    let mut differences = Vec::new();
    for (id, urls, learner) in &mine {
        match theirs.iter().find(|(other, ..)| other == id) {
            None => differences.push(format!("it lists {}", named(*id))),
            Some((_, others, _)) if others != urls => {
                differences.push(format!("the peer URL of {} is {} there", named(*id), urls.join(", ")));
            }
            Some((_, _, other)) if other != learner => {
                let kind = if *learner { "a learner" } else { "a voter" };
                differences.push(format!("{} is {kind} there", named(*id)));
            }
            Some(_) => {}
        }
    }

    let lacks = theirs.iter().filter(|(id, ..)| !mine.iter().any(|(own, ..)| own == id));
    differences.extend(lacks.map(|(id, ..)| format!("it does not list {}", named(*id))));
    MemberListView::Other(differences.join(", "))
}

fn sort_by_id(members: Cow<'_, [Member]>) -> Vec<Member> {
    let mut members = members.into_owned();
    members.stable_sort_by_key(|member| member.id);
    members
}

/// The member list from a peer port.
pub(super) fn parse_peer_members(response: &HttpResponse) -> Option<Vec<Member>> {
    let members: Vec<EtcdMember> = serde_json::from_str(&response.body).ok()?;
    let urls = |urls: &[String]| urls.iter().map(|url| escape_line(url)).collect();
    let members = members.into_iter().map(Member::from).map(|member| Member {
        name: escape_line(&member.name),
        peer_urls: urls(&member.peer_urls),
        client_urls: urls(&member.client_urls),
        ..member
    });
    Some(members.collect())
}

/// A member by name, or by ID before it has started.
pub(crate) fn member_label(member: &Member) -> String {
    if member.has_started() { member.name.clone() } else { format!("{} (not started)", member.id) }
}

#[cfg(test)]
mod tests {
    use super::compare_lists;
    use crate::cluster::member::Member;
    use crate::cluster::observed::MemberListView;
    use crate::observe::sample::member;

    fn list(ids: &[u64]) -> Vec<Member> {
        ids.iter().map(|id| member(*id)).collect()
    }

    #[test]
    fn ids_peer_urls_and_learners_are_compared_and_names_are_not() {
        let other = |own: &[Member]| match compare_lists(own, &list(&[1, 2, 3])) {
            MemberListView::Other(differences) => differences,
            same => format!("{same:?}"),
        };
        let mut named = list(&[3, 2, 1]);
        named[0].name = String::new();
        named[1].peer_urls[0].push('/');
        assert_eq!(other(&named), "Same");
        assert_eq!(other(&list(&[1, 2])), "it does not list 3 (etcd-3)");
        assert!(other(&list(&[1, 2, 3, 4])).contains("4 (etcd-4)"));
        let mut moved = list(&[1, 2, 3]);
        moved[2].peer_urls = vec!["http://old:2380".to_owned()];
        assert_eq!(other(&moved), "the peer URL of 3 (etcd-3) is http://old:2380 there");
        let mut learning = list(&[1, 2, 3]);
        learning[1].learner = true;
        assert_eq!(other(&learning), "2 (etcd-2) is a learner there");
    }
}
