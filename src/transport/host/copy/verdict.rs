//! The result for a data directory: its last entry, and the reasons why etcd could not start from it.

use std::collections::BTreeSet;

use super::MemberFolder;
use super::listing::Listing;
use crate::cluster::member::{Id, Member};
use crate::etcd_files::judge::Judged;
use crate::etcd_files::summary::Summary;
use crate::etcd_files::voters::{AppliedMembers, Voters, added_members};
use crate::etcd_files::wal::FIRST_TERM;
use crate::etcd_files::wal::ReplayedLog;
use crate::op::copy::{DataDirState, MemberRole, WalEnd};

/// Adds everything that was read to `data_dir`.
pub(super) fn fill(copy: &mut DataDirState, folder: &MemberFolder<'_>, judged: &Judged) {
    let log = &judged.log;
    copy.damage.extend(judged.log_damage.as_ref().map(|why| format!("log: {why}")));
    if let Some((member, cluster)) = log.identity {
        copy.member = Some(Id(member));
        copy.cluster = Some(Id(cluster));
    } else if copy.damage.is_empty() {
        copy.damage.push("the log does not say whose it is".to_owned());
    }
    // A leader is first elected in a later term, so only a restore writes such a snapshot.
    copy.restored = folder.listing.snaps.keys().any(|name| name.term == FIRST_TERM);
    copy.term = log.state.term;
    copy.commit = log.state.commit;
    copy.wal_end = WalEnd {
        segment: format!("{}/{}", folder.log, log.end.0),
        offset: log.end.1,
        crc: log.crc,
        torn: log.torn.is_some(),
        vote: log.state.vote,
        request: log.last_request,
    };
    let base = folder.snap.as_ref().map(|snap| snap.at);
    let last = log.last.max(base.filter(|at| log.last.is_none_or(|last| last.index < at.index)));
    copy.last_term = last.unwrap_or_default().term;
    copy.last_index = last.unwrap_or_default().index;
    copy.v2_data = log.v2_writes || folder.snap.as_ref().is_some_and(|snap| snap.v2_keys);
    copy.unapplied = log.unapplied.committed + log.unapplied.uncertain;
    if let Some((segment, offset)) = &log.torn {
        copy.notes.push(format!("the log ends torn in {segment}, byte {offset}: normal after a crash"));
    }
    copy.db_size = folder.listing.database.unwrap_or_default();
    match (&judged.database, &judged.database_damage) {
        (Some(summary), _) => database(copy, folder, log, summary),
        (None, why) => {
            copy.damage.push(
                why.as_ref().map_or_else(|| "the database is missing".to_owned(), |why| format!("database: {why}")),
            );
            parts(copy, folder, log, AppliedMembers::default(), &[]);
        }
    }
}

/// Adds what the whole WAL has, including the entries before the raft snapshot.
pub(super) fn add_span(copy: &mut DataDirState, log: ReplayedLog) {
    let Some(span) = log.span else { return };
    if copy.sound_database {
        copy.unapplied = span.writes_after(copy.consistent_index);
    }
    if copy.members.is_empty() {
        let added = added_members(&log.changes);
        // Only the first members are added with their names.
        let named = |id: &Id| Member::from_json(added.get(&id.0)?.as_bytes()).ok().filter(Member::started);
        copy.members = copy.voters.iter().map(named).collect::<Option<_>>().unwrap_or_default();
    }
    copy.wal_span = Some(span);
    if copy.is_restored_with_log() {
        copy.notes.push("the WAL has every entry that the database lacks".to_owned());
    }
}

fn database(copy: &mut DataDirState, folder: &MemberFolder<'_>, log: &ReplayedLog, summary: &Summary) {
    copy.db_size = summary.size;
    copy.consistent_index = summary.applied_index;
    copy.revision = summary.revision;
    copy.alarms.clone_from(&summary.alarms);
    copy.auth = summary.auth;
    copy.kubernetes = summary.kubernetes;
    copy.leased.clone_from(&summary.leased);
    copy.leased.add_unapplied(&log.leased);
    copy.sound_database = summary.whole;
    if !summary.whole {
        let why = "only part of the database was read, because the reader could not run on the host or ran out of time";
        copy.unread = Some(why.to_owned());
    }
    let mut members: Vec<Member> = Vec::new();
    for text in &summary.members {
        match Member::from_json(text.as_bytes()) {
            Ok(member) => members.push(member),
            Err(error) => copy.damage.push(format!("database: a member cannot be read: {error}")),
        }
    }
    // From 3.5.26 on etcd lists existing members as removed, too, if their log begins with entries of 3.4.
    let present = |id: &u64| members.iter().any(|member| member.id.0 == *id);
    let (wrong, removed): (Vec<u64>, Vec<u64>) = summary.removed.iter().partition(|id| present(id));
    copy.removed = removed.iter().copied().map(Id).collect();
    copy.recent_writes.clone_from(&summary.recent_writes);
    copy.wrongly_removed = wrong.into_iter().map(Id).collect();
    let applied = AppliedMembers { index: summary.applied_index, members: &members, removed: &removed };
    parts(copy, folder, log, applied, &members);
    if copy.member.is_some_and(|id| removed.contains(&id.0)) {
        copy.part = MemberRole::Removed;
    }
    copy.damage.extend(between(copy, folder, summary.applied_index));
}

/// Why log, raft snapshot and database do not match.
fn between(copy: &DataDirState, folder: &MemberFolder<'_>, applied: u64) -> Option<String> {
    let covered = folder.covered();
    if covered > applied && applied > 0 && !folder.listing.received.contains_key(&covered) {
        return Some(format!("the database ends at entry {applied}, before the raft snapshot at {covered}"));
    }
    // An entry is written to the log before the database has it. Here the log has lost entries, and with them what this member
    // promised to the others.
    (copy.damage.is_empty() && copy.last_index < applied).then(|| {
        format!(
            "the log ends at entry {}, and the database has entries up to {applied}: the log was cut off, and the other members would not \
             accept this one",
            copy.last_index
        )
    })
}

/// Finds the voters, and the role of this member.
fn parts(
    copy: &mut DataDirState,
    folder: &MemberFolder<'_>,
    log: &ReplayedLog,
    applied: AppliedMembers<'_>,
    members: &[Member],
) {
    let (base, from) = match &folder.snap {
        Some(snap) => (snap.members.clone(), snap.at.index),
        None => (Voters::default(), 0),
    };
    // etcd writes a commit index to its log only with the next entry: entries that the database has are committed, too.
    let commit = log.state.commit.max(applied.index);
    // A log that ends before the database lacks the later changes of the membership.
    let is_outdated = copy.last_index < applied.index;
    if let Some(known) = Voters::after(log, &base, from, commit, applied) {
        copy.voters = known.voters.iter().copied().map(Id).collect();
        copy.part = match log.identity {
            Some((own, _)) if known.voters.contains(&own) => MemberRole::Voter,
            Some((own, _)) if known.learners.contains(&own) => MemberRole::Learner,
            Some(_) if !known.voters.is_empty() => MemberRole::Removed,
            _ => MemberRole::Unknown,
        };
    }
    // Up to 3.4 a restore leaves former members in the database: the voters that raft knows decide.
    let part: BTreeSet<Id> = copy.voters.iter().copied().collect();
    let is_superseded = |former: &Member| {
        members.iter().any(|member| part.contains(&member.id) && member.peer_urls == former.peer_urls)
    };
    let takes_part = |member: &&Member| {
        let is_known = part.is_empty() || part.contains(&member.id) || Some(member.id) == copy.member;
        member.learner || is_known || is_outdated && !is_superseded(member)
    };
    copy.members = members.iter().filter(takes_part).cloned().collect();
    if copy.voters.is_empty() || is_outdated && !copy.members.is_empty() {
        let voters = copy.members.iter().filter(|member| !member.learner);
        copy.voters = voters.map(|member| member.id).collect();
        let own = copy.members.iter().find(|member| Some(member.id) == copy.member);
        copy.part = match own {
            Some(member) if member.learner => MemberRole::Learner,
            Some(_) => MemberRole::Voter,
            None => copy.part,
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
    let (changed, ended) = (listing.changed?, listing.ended?);
    let said = listing.why_ended.as_deref()?.trim();
    let holds = |words: &[&str]| words.iter().any(|word| said.contains(word));
    let panics = said.starts_with("panic: ") || said.contains("\"level\":\"panic\"");
    if changed > ended || holds(NOT_OF_THE_DATA) || !panics && !holds(OF_THE_DATA) {
        return None;
    }
    Some(format!("etcd ended because of this data: {}", message(said)))
}

/// The message with which etcd ended, whatever the reason.
pub(super) fn last_words(listing: &Listing) -> Option<String> {
    let said = listing.why_ended.as_deref()?.trim();
    Some(format!("etcd ended with: {}", message(said)))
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
