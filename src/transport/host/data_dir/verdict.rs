//! The result for a data directory: its last entry, and the reasons why etcd could not start from it.

use std::collections::BTreeSet;

use super::MemberDir;
use super::listing::Listing;
use crate::cluster::member::{Id, Member};
use crate::etcd_files::judge::Judged;
use crate::etcd_files::summary::{Summary, alarm_name};
use crate::etcd_files::voters::{AppliedMembers, Voters, added_members};
use crate::etcd_files::wal::FIRST_TERM;
use crate::etcd_files::wal::ReplayedLog;
use crate::op::data_dir::{DataDirState, MemberRole, WalEnd};

/// Adds everything that was read to `data_dir`.
pub(super) fn fill(data_dir: &mut DataDirState, dir: &MemberDir<'_>, judged: &Judged) {
    let log = &judged.log;
    if let Some(reason) = &judged.log_damage {
        data_dir.damage.push(format!("log: {reason}"));
    }
    if let Some((member, cluster)) = log.identity {
        data_dir.member = Some(Id(member));
        data_dir.cluster = Some(Id(cluster));
    } else if data_dir.damage.is_empty() {
        data_dir.damage.push("the log does not say whose it is".to_owned());
    }

    // A leader is first elected in a later term, so only a restore writes such a snapshot.
    data_dir.restored |= dir.listing.snaps.keys().any(|name| name.term == FIRST_TERM);
    data_dir.term = log.state.term;
    data_dir.term_starts.clone_from(&log.term_starts);
    data_dir.wal_sample.clone_from(&log.sample);
    data_dir.commit = log.state.commit;
    data_dir.wal_end = WalEnd {
        segment: format!("{}/{}", dir.log, log.end.0),
        offset: log.end.1,
        crc: log.crc,
        torn: log.torn.is_some(),
        vote: log.state.vote,
        request: log.last_request,
    };

    let base = dir.snap.as_ref().map(|snap| snap.at);
    let last = log.last.max(base.filter(|at| log.last.is_none_or(|last| last.index < at.index)));
    data_dir.last_term = last.unwrap_or_default().term;
    data_dir.last_index = last.unwrap_or_default().index;
    data_dir.v2_data = !dir.list_v2_names(log).names.is_empty();
    data_dir.unapplied = log.unapplied.committed + log.unapplied.uncertain;
    if let Some((segment, offset)) = &log.torn {
        data_dir.notes.push(format!("the log ends torn in {segment}, byte {offset}: normal after a crash"));
    }

    data_dir.db_size = dir.listing.database.unwrap_or_default();
    if let Some(summary) = &judged.database {
        fill_from_database(data_dir, dir, log, summary);
        return;
    }
    data_dir.damage.push(match &judged.database_damage {
        Some(reason) => format!("database: {reason}"),
        None => "the database is missing".to_owned(),
    });
    fill_membership(data_dir, dir, log, AppliedMembers::default(), &[]);
}

/// Adds what the whole WAL has, including the entries before the raft snapshot.
pub(super) fn add_span(data_dir: &mut DataDirState, log: ReplayedLog) {
    let Some(span) = log.span else { return };
    if data_dir.database_intact {
        data_dir.unapplied = span.writes_after(data_dir.consistent_index);
    }
    if data_dir.members.is_empty() {
        let added = added_members(&log.changes);
        // Only the first members are added with their names.
        let named = |id: &Id| Member::from_json(added.get(&id.0)?.as_bytes()).ok().filter(Member::started);
        data_dir.members = data_dir.voters.iter().map(named).collect::<Option<_>>().unwrap_or_default();
    }
    data_dir.wal_span = Some(span);
    if data_dir.restore_replays_wal() {
        data_dir.notes.push("the WAL has every entry that the database lacks".to_owned());
    }
}

fn fill_from_database(data_dir: &mut DataDirState, dir: &MemberDir<'_>, log: &ReplayedLog, summary: &Summary) {
    data_dir.db_size = summary.size;
    data_dir.consistent_index = summary.applied_index;
    data_dir.revision = summary.revision;
    data_dir.alarms.clone_from(&summary.alarms);
    data_dir.unapplied_alarms = log.alarms.iter().filter_map(|(_, kind)| alarm_name(*kind)).collect();
    data_dir.auth_enabled = summary.auth;
    data_dir.cluster_version = summary.cluster_version.parse().ok();
    data_dir.kubernetes = summary.kubernetes;
    data_dir.leased.clone_from(&summary.leased);
    data_dir.leased.add_unapplied(&log.leased);
    data_dir.leased.add_unapplied_alarms(&log.alarms);
    data_dir.samples = summary.sample.iter().cloned().collect();
    data_dir.database_intact = summary.fully_verified;
    if !summary.fully_verified {
        let reason =
            "only part of the database was read, because the reader could not run on the host or ran out of time";
        data_dir.unread_reason = Some(reason.to_owned());
    }

    let mut members: Vec<Member> = Vec::new();
    for text in &summary.members {
        match Member::from_json(text.as_bytes()) {
            Ok(member) => members.push(member),
            Err(error) => data_dir.damage.push(format!("database: a member cannot be read: {error}")),
        }
    }

    // From 3.5.26 on etcd lists existing members as removed, too, if their log begins with entries of 3.4.
    let present = |id: &u64| members.iter().any(|member| member.id.0 == *id);
    let (wrong, removed): (Vec<u64>, Vec<u64>) = summary.removed.iter().partition(|id| present(id));
    data_dir.removed = removed.iter().copied().map(Id).collect();
    data_dir.wrongly_removed = wrong.into_iter().map(Id).collect();

    let applied = AppliedMembers { index: summary.applied_index, members: &members, removed: &removed };
    fill_membership(data_dir, dir, log, applied, &members);
    if data_dir.member.is_some_and(|id| removed.contains(&id.0)) {
        data_dir.role = MemberRole::Removed;
    }
    data_dir.damage.extend(between(data_dir, dir, summary.applied_index));
}

/// Why log, raft snapshot and database do not match.
fn between(data_dir: &DataDirState, dir: &MemberDir<'_>, applied: u64) -> Option<String> {
    let covered = dir.snapshot_index();
    if covered > applied && applied > 0 && !dir.listing.received.contains_key(&covered) {
        return Some(format!("the database ends at entry {applied}, before the raft snapshot at {covered}"));
    }
    // An entry is written to the log before the database has it. Here the log has lost entries, and with them what this member
    // promised to the others.
    (data_dir.damage.is_empty() && data_dir.last_index < applied).then(|| {
        format!(
            "the log ends at entry {}, and the database has entries up to {applied}: the log was cut off, and the other members would not \
             accept this one",
            data_dir.last_index
        )
    })
}

/// Finds the voters, and the role of this member.
fn fill_membership(
    data_dir: &mut DataDirState,
    dir: &MemberDir<'_>,
    log: &ReplayedLog,
    applied: AppliedMembers<'_>,
    members: &[Member],
) {
    let (base, from) = match &dir.snap {
        Some(snap) => (snap.members.clone(), snap.at.index),
        None => (Voters::default(), 0),
    };

    // etcd writes a commit index to its log only with the next entry: entries that the database has are committed, too.
    let commit = log.state.commit.max(applied.index);
    // A log that ends before the database lacks the later changes of the membership.
    let is_outdated = data_dir.last_index < applied.index;
    if let Some(known) = Voters::after(log, &base, from, commit, applied) {
        data_dir.voters = known.voters.iter().copied().map(Id).collect();
        data_dir.role = match log.identity {
            Some((own, _)) if known.voters.contains(&own) => MemberRole::Voter,
            Some((own, _)) if known.learners.contains(&own) => MemberRole::Learner,
            Some(_) if !known.voters.is_empty() => MemberRole::Removed,
            _ => MemberRole::Unknown,
        };
    }

    // Up to 3.4 a restore leaves former members in the database: the voters that raft knows decide.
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

/// Messages about the host, or about a version of etcd that does not fit: the data is not the reason.
const NOT_OF_THE_DATA: &[&str] = &[
    "detected disallowed",
    "is not supported",
    "invalid downgrade",
    "lower than determined cluster version",
    "unmarshal should never fail",
    "no space left",
    "ermission denied",
    "read-only file system",
    "too many open files",
    "cannot allocate memory",
    "out of memory",
    "address already in use",
];

/// Messages with which etcd ends because of its data, without a panic.
const OF_THE_DATA: &[&str] = &[
    "crc mismatch",
    "failed to open WAL",
    "failed to read WAL",
    "failed to recover v3 backend",
    "failed to load",
    "wal: ",
    "walpb: ",
    "snap: ",
    "custom content in v2store",
];

/// The message with which etcd refused this data, if nothing here has changed since.
pub(super) fn refused_by_etcd(listing: &Listing) -> Option<String> {
    let changed = listing.changed?;
    let ended = listing.ended?;
    let text = listing.exit_message.as_deref()?.trim();
    let holds = |words: &[&str]| words.iter().any(|word| text.contains(word));
    let panics = text.starts_with("panic: ") || text.contains("\"level\":\"panic\"");
    if changed > ended || holds(NOT_OF_THE_DATA) || !panics && !holds(OF_THE_DATA) {
        return None;
    }
    Some(format!("etcd ended because of this data: {}", message(text)))
}

/// The message with which etcd ended, whatever the reason.
pub(super) fn describe_exit(listing: &Listing) -> Option<String> {
    let text = listing.exit_message.as_deref()?.trim();
    Some(format!("etcd exited with: {}", message(text)))
}

/// The message in a line of the log, which is JSON from 3.5 on; at most 200 characters.
fn message(line: &str) -> String {
    let parsed: Option<serde_json::Value> = serde_json::from_str(line).ok();
    let part = |name: &str| Some(parsed.as_ref()?.get(name)?.as_str()?.to_owned());
    let text = match (part("msg"), part("error")) {
        (Some(message), Some(error)) => format!("{message}: {error}"),
        (Some(message), None) => message,
        _ => line.strip_prefix("panic: ").unwrap_or(line).to_owned(),
    };
    text.chars().take(200).collect()
}
