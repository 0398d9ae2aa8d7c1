//! Derives the voters and this member's role from the Raft snapshot, the WAL and the database.

use std::collections::BTreeSet;

use super::{DataDirState, MemberDir, MemberRole};
use crate::cluster::member::{Id, Member};
use crate::etcd_files::voters::{AppliedMembers, Voters};
use crate::etcd_files::wal::ReplayedLog;

pub(super) fn fill_membership(
    data_dir: &mut DataDirState,
    dir: &MemberDir,
    log: &ReplayedLog,
    applied: AppliedMembers<'_>,
    members: &[Member],
) {
    let (base, from) = match &dir.snap {
        Some(snap) => (snap.members.clone(), snap.at.index),
        None => (Voters::default(), 0),
    };

    // etcd writes a commit index to its WAL only with the next entry: entries that the database has are committed, too.
    let commit = log.state.commit.max(applied.index);
    // A WAL that ends before the database lacks the later changes of the membership.
    let is_outdated = data_dir.last_index < applied.index;
    if let Some(known) = Voters::replay_changes(log, &base, from, commit, applied) {
        data_dir.voters = known.voters.iter().copied().map(Id).collect();
        data_dir.role = match log.identity {
            Some((own, _)) if known.voters.contains(&own) => MemberRole::Voter,
            Some((own, _)) if known.learners.contains(&own) => MemberRole::Learner,
            Some(_) if !known.voters.is_empty() => MemberRole::Removed,
            _ => MemberRole::Unknown,
        };
    }

    // Up to 3.4 a restore leaves former members in the database: the voters that Raft knows decide.
    let voters: BTreeSet<Id> = data_dir.voters.iter().copied().collect();
    let is_superseded = |former: &Member| {
        members.iter().any(|member| voters.contains(&member.id) && member.peer_urls == former.peer_urls)
    };
    let takes_part = |member: &&Member| {
        let is_known = voters.is_empty() || voters.contains(&member.id) || Some(member.id) == data_dir.member;
        member.learner || is_known || is_outdated && !is_superseded(member)
    };
    data_dir.members = members.iter().filter(takes_part).cloned().collect();

    if data_dir.voters.is_empty() || is_outdated && !data_dir.members.is_empty() {
        let voters = data_dir.members.iter().filter(|member| !member.learner);
        data_dir.voters = voters.map(|member| member.id).collect();
        let own = data_dir.members.iter().find(|member| Some(member.id) == data_dir.member);
        data_dir.role = match own {
            Some(member) if member.learner => MemberRole::Learner,
            Some(_) => MemberRole::Voter,
            None => data_dir.role,
        };
    }
}
