//! Estimates the time of a revision. etcd stores no times, but some Kubernetes objects have the time of their own write.

use jiff::Timestamp;

use crate::etcd_files::kubernetes::Object;

/// The most pairs that are kept. Beyond that, every second one is dropped.
const MAX_PAIRS: usize = 200_000;
/// The most seconds between the two known times around a revision.
const MAX_INTERVAL: u64 = 60;

/// Revisions with their times in seconds, in the order of the revisions.
#[derive(Default)]
pub(super) struct Times {
    pairs: Vec<(u64, i64)>,
}

impl Times {
    /// Takes an update of an object.
    pub(super) fn add(&mut self, revision: u64, object: &Object) {
        // The deletion time of other kinds includes a grace period.
        let deleted = object.metadata.deletion_time.filter(|_| object.is("", "Namespace"));
        let Some(second) = object.renew_time().or(deleted).map(Timestamp::as_second) else { return };
        // Later updates of a terminating namespace repeat the time of its deletion.
        let is_stale = |known: i64| known == second || deleted.is_some() && known > second;
        if self.pairs.last().is_some_and(|(_, known)| is_stale(*known)) {
            return;
        }
        if self.pairs.len() == MAX_PAIRS {
            self.pairs = self.pairs.iter().copied().step_by(2).collect();
        }
        self.pairs.push((revision, second));
    }

    /// The seconds that have certainly passed between two revisions.
    pub(super) fn least_seconds(&self, from: u64, to: u64) -> u64 {
        let index = |revision: u64| self.pairs.partition_point(|(known, _)| *known < revision);
        match self.pairs.get(index(from)..index(to)) {
            Some([(_, first), .., (_, last)]) => u64::try_from(last.saturating_sub(*first)).unwrap_or(0),
            _ => 0,
        }
    }

    /// `end` is the time at which the database was at its last revision.
    pub(super) fn at(&self, revision: u64, end: Option<Timestamp>) -> Option<Timestamp> {
        let (earlier, later) = self.pairs.split_at(self.pairs.partition_point(|(known, _)| *known < revision));
        let after = match later.first() {
            Some((known, second)) if *known == revision => return Timestamp::from_second(*second).ok(),
            Some((_, second)) => *second,
            None => end?.as_second(),
        };
        let (_, before) = *earlier.last()?;
        Timestamp::from_second(before.midpoint(after)).ok().filter(|_| before.abs_diff(after) <= MAX_INTERVAL)
    }
}
