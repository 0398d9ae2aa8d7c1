//! Collects the results of a log's records.

use std::collections::BTreeSet;

use super::super::proto::{read_number, read_numbers};
use super::alarms::{ALARM_FIELD, AlarmRequests, LIST_ALARMS};
use super::entry_ids::{EntryId, WalSample, WalSampler};
use super::leases;
use super::message::{ENTRY_CONF_CHANGE, HardState, LogEntry, MemberChange, V2Request, kind};
use super::snapshot_record::SnapshotRecord;
use super::span::WalSpan;
use super::v2_keys::{V2Change, V2Requests};

/// A position in raft's log. Like in raft, the term is compared first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(not(etcdops_reader), derive(serde::Serialize, serde::Deserialize))]
pub struct Position {
    pub term: u64,
    pub index: u64,
}

/// The number of requests that a database has not applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct Unapplied {
    pub committed: u64,
    /// The log does not mark these as committed, but they may have been acknowledged, because a killed member has not written its last commit
    /// index.
    pub uncertain: u64,
}

/// The result of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize), serde(default))]
pub struct ReplayedLog {
    /// Member ID and cluster ID.
    pub identity: Option<(u64, u64)>,
    pub state: HardState,
    /// The last entry, or the raft snapshot that took its place.
    pub last: Option<Position>,
    /// Index of the first entry that was read.
    pub first: Option<u64>,
    /// The first entry that was read of each term, since the last gap.
    pub term_starts: Vec<Position>,
    /// The last raft snapshot that the log mentions.
    pub snapshot: Option<Position>,
    /// The last raft snapshot up to the commit index. etcd ignores later ones, whose data may not have been saved.
    pub committed_snapshot: Option<SnapshotRecord>,
    /// The later ones.
    #[cfg_attr(not(etcdops_reader), serde(skip))]
    pub pending_snapshots: Vec<SnapshotRecord>,
    /// The log has a raft snapshot of term 1, which only a restore writes.
    pub is_restored: bool,
    /// The effect of the v2 requests after the raft snapshot.
    pub v2_changes: Vec<V2Change>,
    /// The state from which `v2_changes` is derived.
    #[cfg_attr(not(etcdops_reader), serde(skip))]
    pub v2_requests: V2Requests,
    /// Bytes of records.
    pub read: u64,
    /// Changes of membership that were proposed.
    pub changes: Vec<MemberChange>,
    /// Requests to the v3 store after the index `applied`. A database that has applied the log only up to there lacks their writes.
    pub unapplied: Unapplied,
    /// Segment and offset of an incomplete record at the end, which is normal after a crash.
    pub torn: Option<(String, u64)>,
    /// The index of the first entry according to the first segment's name.
    pub begins: u64,
    /// The last entry that the raft snapshot covers. Entries up to here may be missing.
    pub covered: u64,
    /// Requests to the v3 store are counted after this index.
    pub applied: u64,
    /// The indices of these requests.
    pub requests: Vec<u64>,
    /// The leases of these requests, each with its key if that may be a lock.
    pub leased: BTreeSet<(String, u64)>,
    /// The member and the kind of each alarm that these requests may leave active.
    pub alarms: BTreeSet<(u64, u64)>,
    /// The state from which `alarms` is derived.
    #[cfg_attr(not(etcdops_reader), serde(skip))]
    pub alarm_requests: AlarmRequests,
    /// The request ID of the last entry, or 0.
    pub last_request: u64,
    pub sample: WalSample,
    /// The state from which `sample` is derived.
    #[cfg_attr(not(etcdops_reader), serde(skip))]
    pub sampler: WalSampler,
    /// The last segment, and the offset after its last valid record.
    pub end: (String, u64),
    /// The checksum of that record.
    pub crc: u32,
    /// Only collected if no database has applied an entry.
    pub span: Option<WalSpan>,
}

impl ReplayedLog {
    /// Counts the requests that a database lacks.
    pub(super) fn count_unapplied(&mut self) {
        let committed = self.requests.partition_point(|index| *index <= self.state.commit);
        self.unapplied = Unapplied { committed: committed as u64, uncertain: (self.requests.len() - committed) as u64 };
        self.requests.clear();
    }

    /// Decides which v2 deletions have taken effect.
    pub(super) fn settle_v2_keys(&mut self) {
        self.v2_changes = std::mem::take(&mut self.v2_requests).into_changes(self.state.commit.max(self.applied));
    }

    /// Decides which alarms may be active.
    pub(super) fn settle_alarms(&mut self) {
        self.alarms = std::mem::take(&mut self.alarm_requests).into_raised(self.state.commit);
    }

    /// Applies a record. The error is its fault.
    pub(super) fn apply(&mut self, kind: u64, data: &[u8]) -> Result<(), String> {
        let unreadable = |what: &str| format!("{what} cannot be read");
        // etcd begins each segment with the identity. The check matters because no checksum covers a record's kind.
        if self.identity.is_none() && kind != kind::METADATA {
            return Err("it comes before the member's identity".to_owned());
        }

        match kind {
            kind::METADATA => {
                let [member, cluster] = read_numbers(data).ok_or_else(|| unreadable("the member's identity"))?;
                let found = (member, cluster);
                if self.identity.is_some_and(|known| known != found) {
                    return Err("it names another member or cluster than the records before".to_owned());
                }
                self.identity = Some(found);
            }
            kind::STATE => {
                let state = HardState::decode(data).ok_or_else(|| unreadable("raft's state"))?;
                if state.term < self.state.term {
                    return Err(format!("raft's term {} follows term {}", state.term, self.state.term));
                }
                self.state = state;
                self.sampler.commit(state.commit);
                self.commit_snapshots();
            }
            kind::ENTRY => self.apply_entry(&LogEntry::decode(data).ok_or_else(|| unreadable("an entry"))?)?,
            kind::SNAPSHOT => {
                self.apply_snapshot(SnapshotRecord::decode(data).ok_or_else(|| unreadable("a snapshot's record"))?);
            }
            other => return Err(format!("a record of unknown kind {other}")),
        }
        Ok(())
    }

    fn apply_snapshot(&mut self, record: SnapshotRecord) {
        let position = record.at;
        if position.index > 0 {
            self.snapshot = Some(position);
            self.is_restored |= position.term == 1;
            self.pending_snapshots.push(record);
            self.commit_snapshots();
        }

        let is_ahead = self.last.is_none_or(|last| last.index < position.index) && position.index > 0;
        // The data came from a leader or, in term 1, from a restore.
        if let Some(span) = &mut self.span
            && (is_ahead || position.term == 1)
        {
            span.after = span.after.max(position.index);
        }
        if is_ahead || self.has_other_term_at(position) {
            self.sampler.forget_entries();
        }
        if is_ahead {
            self.last = Some(position);
            self.term_starts = vec![position];
        }
    }

    fn commit_snapshots(&mut self) {
        let commit = self.state.commit;
        if let Some(last) = self.pending_snapshots.iter().rposition(|record| record.at.index <= commit) {
            self.committed_snapshot = self.pending_snapshots.drain(..=last).next_back();
        }
    }

    /// A member snapshots its own entries, so a snapshot with another term came from a leader.
    fn has_other_term_at(&self, snapshot: Position) -> bool {
        let start = self.term_starts.iter().rfind(|start| start.index <= snapshot.index);
        start.is_some_and(|start| start.term != snapshot.term)
    }

    fn apply_entry(&mut self, entry: &LogEntry<'_>) -> Result<(), String> {
        // etcd writes no other kinds.
        if entry.kind > ENTRY_CONF_CHANGE {
            return Err(format!("entry {} is of the unknown kind {}", entry.index, entry.kind));
        }
        let next = self.last.map_or(self.begins.max(1), |last| last.index.saturating_add(1));
        // `etcdctl backup` writes a log that begins after the snapshot, although its name says that it has the first entry.
        if entry.index > next.max(self.covered.saturating_add(1)) {
            return Err(format!("found entry {} in the place of entry {next}", entry.index));
        }
        if let Some(last) = self.last
            && entry.index == next
            && entry.term < last.term
        {
            return Err(format!("entry {next} of term {} follows one of term {}", entry.term, last.term));
        }

        if let Some(span) = &mut self.span {
            if self.first.is_none() || entry.index > next {
                span.after = span.after.max(entry.index.saturating_sub(1));
            }
            span.push(entry.index, entry.kind != ENTRY_CONF_CHANGE && may_create_revision(entry.data));
        }
        self.first = Some(self.first.map_or(entry.index, |first| first.min(entry.index)));

        // An entry replaces an earlier one with its index, and all after it.
        while self.changes.last().is_some_and(|change| change.index >= entry.index) {
            self.changes.pop();
        }
        while self.requests.last().is_some_and(|index| *index >= entry.index) {
            self.requests.pop();
        }
        if entry.index < next {
            self.v2_requests.truncate(entry.index);
            self.alarm_requests.truncate(entry.index);
        }
        if entry.index != next {
            self.term_starts.retain(|start| start.index < entry.index && entry.index < next);
        }

        let position = Position { term: entry.term, index: entry.index };
        if self.term_starts.last().is_none_or(|start| start.term != entry.term) {
            self.term_starts.push(position);
        }
        self.last = Some(position);
        self.last_request = leases::read_request_id(entry.data);

        if entry.index > next {
            self.sampler.forget_entries();
        }
        self.sampler.push(EntryId { term: entry.term, index: entry.index, request: self.last_request });

        if entry.kind == ENTRY_CONF_CHANGE {
            let change =
                MemberChange::decode(entry.index, entry.data).ok_or("a change of membership cannot be read")?;
            self.changes.push(change);
            return Ok(());
        }
        // The raft snapshot has the result of earlier entries.
        if entry.index > self.covered {
            self.v2_requests.apply(entry.index, entry.data);
        }
        if entry.index > self.applied && is_v3_request(entry.data) && !is_read_only(entry.data) {
            self.requests.push(entry.index);
            leases::collect_leases(entry.data, &mut self.leased);
            self.alarm_requests.apply(entry.index, entry.data);
        }
        Ok(())
    }
}

/// Whether the entry is a request to the v3 store. Others are requests of the v2 API, which members up to 3.4 also use internally, and the empty
/// entry of a new leader.
fn is_v3_request(data: &[u8]) -> bool {
    !data.is_empty() && V2Request::decode_wrapped(data).is_ok_and(|v2_request| v2_request.is_none())
}

/// Whether the entry concerns keys, leases, alarms, users or roles, as opposed to members, versions or the v2 store.
pub fn is_store_request(data: &[u8]) -> bool {
    is_v3_request(data) && leases::nested_messages(data).any(|(field, _)| matches!(field, 4..=11 | 1000..1300))
}

/// Whether the entry is a put, a deletion, a transaction that writes, or the revocation of a lease.
fn may_create_revision(data: &[u8]) -> bool {
    is_v3_request(data)
        && leases::nested_messages(data).any(|(field, _)| matches!(field, 4..=6 | 9))
        && !is_read_only_transaction(data)
}

/// The fields of the requests that log in, read the status of authentication, or query users and roles.
pub const AUTH_READS: [u64; 6] = [1012, 1013, 1102, 1106, 1107, 1202];

/// Whether the request passes through Raft, but changes no data. etcd saves the consistent index only with a write or at
/// a shutdown, so the logins and probes of a health check would look like data that the database lacks.
fn is_read_only(request: &[u8]) -> bool {
    const ALARM_ACTION: u64 = 1;

    let is_query = |(field, message): (u64, &[u8])| {
        AUTH_READS.contains(&field) || field == ALARM_FIELD && read_number(message, ALARM_ACTION) == Some(LIST_ALARMS)
    };
    leases::nested_messages(request).any(is_query) || is_read_only_transaction(request)
}

fn is_read_only_transaction(request: &[u8]) -> bool {
    fn only_reads(transaction: &[u8], depth: u8) -> bool {
        let branches = leases::nested_messages(transaction).filter(|(field, _)| matches!(field, 2 | 3));
        // The operation 1 is a range, and 4 is a nested transaction.
        let mut operations = branches.flat_map(|(_, operation)| leases::nested_messages(operation));
        operations.all(|(field, inner)| field == 1 || field == 4 && depth > 0 && only_reads(inner, depth - 1))
    }
    leases::nested_messages(request)
        .any(|(field, transaction)| field == 6 && only_reads(transaction, leases::MAX_DEPTH))
}
