//! Decides whether a WAL continues a database.
//!
//! IDs, terms and indexes repeat if a cluster is bootstrapped again or rolled back, so the writes are compared too.

use std::time::{Duration, Instant};

use prost::Message;

use super::super::source::FileSource;
use super::super::summary::{self, ReadingDepth, parse_u64_be};
use super::super::wal::Entries;
use super::admission::Admission;
use super::log::lookup_nothing;
use super::replay::{Base, Replay, StoreContent};
use super::replica::{AllEntries, Replica, hash_value};
use super::request::{Put, RaftRequest, Txn};

/// The last entry that a database has applied, if it is intact and has no alarm. An alarm may have made etcd refuse
/// later entries.
pub fn find_replay_index(database: &FileSource) -> Option<u64> {
    let found = summary::read_summary(database, ReadingDepth::All(Instant::now() + Duration::from_hours(1))).ok()?;
    found.alarms.is_empty().then_some(found.applied_index)
}

/// Whether the WAL reaches back to this intact database, and agrees with it on the entries that both have.
pub fn wal_continues_database(wal: &Entries<'_, FileSource>, database: &FileSource) -> bool {
    let mut found = AllEntries::default();
    let replica = Replica::read(database, 0, &mut found);
    let Some(first_index) = wal.find_first_contiguous_index() else { return false };

    let stored = |bucket: &str, key: &str| replica.small_buckets.get(bucket.as_bytes())?.entries.get(key.as_bytes());
    // etcd stores the term from 3.5 on.
    let term = stored("meta", "term").and_then(|term| parse_u64_be(term)).filter(|term| *term > 0);
    let reaches_database = (first_index.saturating_sub(1).max(1)..=wal.last.1).contains(&replica.applied);
    if !reaches_database || term.zip(wal.term_of(replica.applied)).is_some_and(|(stored, logged)| stored != logged) {
        return false;
    }

    found.latest.retain(|_, latest| !latest.deleted);
    let newest = found.latest.iter().max_by_key(|(_, latest)| latest.revision);
    let is_newest = |put: &Put| {
        newest.is_some_and(|(key, latest)| {
            **key == *put.key && (put.keep_value || hash_value(&put.value, latest.lease) == latest.digest)
        })
    };
    let mut has_newest = newest.is_none();

    let mut replay =
        Replay::new(wal.has_full_history(), Base { applied: u64::MAX, revision: None, known: &lookup_nothing })
            .with_state(
                wal,
                StoreContent { admission: Admission::read_if_intact(&replica), ..StoreContent::default() },
            );
    wal.for_each_request(first_index, |index, request| {
        if index <= replica.applied {
            replay.apply(index, request);
            let RaftRequest { put, txn, .. } = RaftRequest::decode(request).unwrap_or_default();
            has_newest |= has_put(put.as_ref(), txn.as_ref(), &is_newest);
        }
    });

    let mut certain = replay.keys.iter().filter(|(_, state)| !state.is_doubtful());
    let differs = certain.clone().any(|(key, state)| {
        let latest = found.latest.get(key.as_slice());
        match (state.exists, &state.value, state.lease) {
            (Some(true), Some(value), Some(0)) => latest.is_none_or(|latest| latest.digest != hash_value(value, 0)),
            (Some(false), ..) => latest.is_some(),
            _ => false,
        }
    });
    let overlaps = replay.has_full_history || certain.any(|(_, state)| state.value.is_some());
    !differs && (has_newest || !overlaps)
}

fn has_put(put: Option<&Put>, txn: Option<&Txn>, is_wanted: &dyn Fn(&Put) -> bool) -> bool {
    let mut steps = txn.into_iter().flat_map(Txn::all_steps);
    put.is_some_and(is_wanted) || steps.any(|step| has_put(step.put.as_ref(), step.txn.as_ref(), is_wanted))
}
