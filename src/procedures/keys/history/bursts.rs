//! Joins the transactions of a loop over related keys, and recognizes deletions that repeat.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::change::{Change, ChangeKind, Place};
use super::rows::MAX_GAP;
use super::scope::{Group, directory, keep_common};
use crate::base::sort::StableSort;
use crate::etcd_files::kubernetes::compute_stable_hash;

/// The most bursts that can still grow, and the most patterns that are counted.
const MAX_TRACKED: usize = 10_000;
/// This many rows of deletions with one pattern are routine traffic.
const REPEATED: usize = 5;
/// A row that is this many times as large as the usual ones is not routine.
const UNUSUAL: u64 = 4;

/// Only transactions of one class are joined.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Class {
    is_deletion: bool,
    is_routine: bool,
    group: Group,
}

/// A row that can still grow.
struct Burst {
    row: u64,
    latest: u64,
    /// The common directory of the first transaction, if that changed several keys.
    bulk: Option<Vec<u8>>,
    pattern: u64,
    /// The number of its deletions that were not undone.
    deleted: u64,
}

impl Burst {
    fn continues_with(&self, transaction: &[Change], bulk: Option<&[u8]>) -> bool {
        // A loop changes each key once, and only keys that existed when it began.
        let existed = |change: &Change| match change.kind {
            ChangeKind::Deleted => change.created < self.row,
            _ => change.before.is_none_or(|before| before.main < self.row),
        };
        self.bulk.as_deref() == bulk
            && transaction.iter().all(|change| change.first <= self.latest.saturating_add(MAX_GAP) && existed(change))
    }
}

/// Takes transactions in the order of their revisions.
#[derive(Default)]
pub(super) struct Bursts {
    open: HashMap<Class, Burst>,
    repetitions: Repetitions,
}

impl Bursts {
    /// `transaction` begins with a deletion or an overwrite.
    pub(super) fn place(&mut self, transaction: &[Change]) -> Place {
        let [first, others @ ..] = transaction else { return Place::default() };
        let now = first.first;
        let group = Group::of(&first.key);

        let mut prefix = first.key.clone();
        for change in others {
            keep_common(&mut prefix, &change.key);
        }
        let bulk = (!others.is_empty()).then(|| directory(&prefix));
        let pattern = pattern(&first.key, transaction.len() > 1);

        let is_deletion = |change: &&Change| change.kind == ChangeKind::Deleted && !change.is_undone;
        let deleted = transaction.iter().filter(is_deletion).count() as u64;
        let burst = Burst { row: now, latest: now, bulk: bulk.map(<[u8]>::to_vec), pattern, deleted };

        if others.iter().any(|change| Group::of(&change.key) != group) {
            self.repetitions.add(&burst);
            return Place { row: now, pattern, ..Place::default() };
        }

        let is_routine = transaction.iter().all(|change| change.is_routine || change.kind == ChangeKind::Created);
        let class = Class { is_deletion: first.kind == ChangeKind::Deleted, is_routine, group };
        if let Some(open) = self.open.get_mut(&class).filter(|open| open.continues_with(transaction, bulk)) {
            open.latest = now;
            open.deleted += deleted;
            return Place { row: open.row, pattern, ..Place::default() };
        }

        if let Some(ended) = self.open.insert(class, burst) {
            self.repetitions.add(&ended);
        }
        if self.open.len() == MAX_TRACKED {
            self.close(|burst| burst.latest.saturating_add(MAX_GAP) < now);
        }
        Place { row: now, pattern, ..Place::default() }
    }

    fn close(&mut self, is_over: impl Fn(&Burst) -> bool) {
        let mut ended: Vec<Burst> = self.open.extract_if(|_, burst| is_over(burst)).map(|(_, burst)| burst).collect();
        ended.stable_sort_by_key(|burst| burst.row);
        for burst in &ended {
            self.repetitions.add(burst);
        }
    }

    pub(super) fn finish(mut self) -> Repetitions {
        self.close(|_| true);
        self.repetitions
    }
}

/// The digest of a key without its IDs, which are the segments with a digit.
fn pattern(key: &[u8], is_bulk: bool) -> u64 {
    let segments = key.split(|byte| *byte == b'/');
    let names = segments.map(|name| if name.iter().any(u8::is_ascii_digit) { &b"#"[..] } else { name });
    compute_stable_hash(names.collect::<Vec<_>>().join(&b'/')) ^ u64::from(is_bulk)
}

/// For each pattern, its largest rows with their sizes.
#[derive(Default)]
pub(super) struct Repetitions(HashMap<u64, Vec<(Reverse<u64>, u64)>>);

impl Repetitions {
    fn add(&mut self, burst: &Burst) {
        if burst.deleted > 0 && (self.0.len() < MAX_TRACKED || self.0.contains_key(&burst.pattern)) {
            let largest = self.0.entry(burst.pattern).or_default();
            largest.push((Reverse(burst.deleted), burst.row));
            largest.sort_unstable();
            largest.truncate(REPEATED);
        }
    }

    /// Whether the row is one of many similar deletions, as in a queue.
    pub(super) fn is_usual(&self, place: Place) -> bool {
        let largest = self.0.get(&place.pattern).map_or(&[][..], Vec::as_slice);
        largest.get(REPEATED - 1).is_some_and(|(Reverse(usual), _)| {
            !largest.iter().any(|(Reverse(size), row)| *row == place.row && *size >= UNUSUAL * usual)
        })
    }
}
