//! Problems of the member list: the number of voters, learners, and members that the inventory does not know.

use super::names::{command_name, name, subject};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::{MemberHealth, MemberState, Role};
use crate::findings::problem::{Code, Problem, notice, warning};
use crate::observe::Evidence;
use crate::observe::member_lists::member_label;
use crate::procedures::health::verdict::Quorum;

/// Members on hosts that are not in the inventory. A member that has never started runs nowhere, and has its own problem.
pub(super) fn unknown_to_inventory(cluster: &ClusterConfig, members: &[MemberState]) -> Option<Problem> {
    let rows = members.iter().filter(|state| state.host.is_none());
    let unknown: Vec<&Member> =
        rows.filter_map(|state| state.member.as_ref()).filter(|member| member.has_started()).collect();
    if unknown.is_empty() || cluster.hosts.is_empty() {
        return None;
    }
    let names: Vec<String> = unknown.iter().map(|member| member_label(member)).collect();
    let urls: Vec<String> = unknown.iter().map(|member| member.peer_urls.join(", ")).collect();
    let run = subject(&names, "runs on a host that is", "run on hosts that are");
    let hosts = if names.len() == 1 { "host" } else { "hosts" };
    Some(warning(
        Code::MemberNotInInventory,
        format!("{run} not in the inventory."),
        Hint::repair(format!("Add the {hosts} under `hosts:` of {} (peer URL {})", cluster.name, urls.join("; ")))
            .and_run(etcdops("config check")),
    ))
}

pub(super) fn even(quorum: Quorum) -> Option<Problem> {
    (quorum.voters > 0 && quorum.voters.is_multiple_of(2)).then(|| {
        warning(
            Code::EvenVoterCount,
            format!(
                "The cluster has {} voters, which tolerate no more failures than {}.",
                quorum.voters,
                quorum.voters - 1
            ),
            Hint::when("To add a member", etcdops("add-member").placeholder("HOST"))
                .otherwise(Hint::when("To remove a member", etcdops("remove-member").placeholder("MEMBER"))),
        )
    })
}

/// Healthy learners: they have the data, but do not count for the quorum.
pub(super) fn learners(members: &[MemberState]) -> Option<Problem> {
    let ready = |state: &&MemberState| state.role == Some(Role::Learner) && state.standing == MemberHealth::Healthy;
    let ready: Vec<&MemberState> = members.iter().filter(ready).collect();
    let names: Vec<String> = ready.iter().map(|state| name(state)).collect();
    let promote: Hint = ready.iter().map(|state| etcdops("promote-member").arg(command_name(state))).collect();
    if names.is_empty() {
        return None;
    }
    Some(notice(
        Code::LearnerNotPromoted,
        format!("{}. Learners do not count towards quorum.", subject(&names, "is a learner", "are learners")),
        promote,
    ))
}

pub(super) fn views(evidence: &Evidence) -> Option<Problem> {
    (!evidence.other_member_lists.is_empty()).then(|| {
        warning(
            Code::MemberListsDiffer,
            format!("The members report different member lists: {}.", evidence.other_member_lists.join("; ")),
            Hint::when("Check again in a moment", etcdops("members"))
                .line("A member whose list stays different is partitioned or belongs to another cluster."),
        )
    })
}
