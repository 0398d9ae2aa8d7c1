//! Problems of the member list: the number of voters, learners, and members that the inventory does not know.

use super::names::{command_name, name};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::{MemberSeen, Role, Standing};
use crate::observe::Evidence;
use crate::observe::problem::{Code, Problem, notice, warning};
use crate::observe::views::label;
use crate::procedures::health::verdict::Quorum;

/// Members on hosts that are not in the inventory.
pub(super) fn unknown_to_inventory(cluster: &ClusterConfig, members: &[MemberSeen]) -> Option<Problem> {
    let rows = members.iter().filter(|seen| seen.host.is_none());
    let unknown: Vec<&Member> = rows.filter_map(|seen| seen.member.as_ref()).collect();
    if unknown.is_empty() || cluster.hosts.is_empty() {
        return None;
    }
    let names: Vec<String> = unknown.iter().map(|member| label(member)).collect();
    let urls: Vec<String> = unknown.iter().map(|member| member.peer_urls.join(", ")).collect();
    let (run, it) = match names.len() {
        1 => ("runs on a host", "it"),
        _ => ("run on hosts", "them"),
    };
    Some(warning(
        Code::MemberNotInInventory,
        format!("{} {run} that the inventory does not know", names.join(", ")),
        Hint::when(
            format!("add {it} under `hosts:` of {} (peer URL {}), then", cluster.name, urls.join("; ")),
            etcdops("config check"),
        ),
    ))
}

pub(super) fn even(quorum: Quorum) -> Option<Problem> {
    (quorum.voters > 0 && quorum.voters.is_multiple_of(2)).then(|| {
        warning(
            Code::EvenVoterCount,
            format!("{} voters tolerate no more failures than {} would", quorum.voters, quorum.voters - 1),
            Hint::text("add or remove one: ")
                + etcdops("add-member").placeholder("HOST")
                + ", or "
                + etcdops("remove-member").placeholder("MEMBER"),
        )
    })
}

/// Healthy learners: they have the data, but do not count for the quorum.
pub(super) fn learners(members: &[MemberSeen]) -> Option<Problem> {
    let ready = |seen: &&MemberSeen| seen.role == Some(Role::Learner) && seen.standing == Standing::Healthy;
    let ready: Vec<&MemberSeen> = members.iter().filter(ready).collect();
    let names: Vec<String> = ready.iter().map(|seen| name(seen)).collect();
    let promote: Hint = ready.iter().map(|seen| etcdops("promote-member").arg(command_name(seen))).collect();
    let (is, it) = match names.len() {
        0 => return None,
        1 => ("is a learner", "it does"),
        _ => ("are learners", "they do"),
    };
    Some(notice(
        Code::LearnerNotPromoted,
        format!("{} {is}: {it} not vote, and would not replace a member that fails", names.join(", ")),
        promote,
    ))
}

pub(super) fn views(evidence: &Evidence) -> Option<Problem> {
    (!evidence.other_views.is_empty()).then(|| {
        warning(
            Code::MemberListsDiffer,
            format!("members do not agree about who is a member: {}", evidence.other_views.join("; ")),
            Hint::text("ask again in a moment: ")
                + etcdops("members")
                + "; one that stays different was cut off or belongs to another cluster",
        )
    })
}
