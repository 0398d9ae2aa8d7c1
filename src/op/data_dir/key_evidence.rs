//! What the keys of two databases show about their histories.

use std::collections::BTreeSet;

use super::DataDirState;
use crate::etcd_files::key_sample::{KeySample, WriteDigest};
use crate::op::SampleKeys;

/// The minimum revision bump of a recovery, unless the operator specifies one.
pub const MIN_BUMP: u64 = 1_000_000_000;

/// How an older database relates to a newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyEvidence {
    /// The newer one has the last write of the older one, at the same revision.
    SameLastWrite,
    /// A compaction has removed the last writes, but the newer one has a later version of each of their keys.
    Overwritten,
    Forked,
    /// A single value differs, which may be corruption instead of a fork.
    OneValueDiffers,
    Inconclusive,
    NotSampled,
}

impl DataDirState {
    /// The query for the samples that this data directory still needs to be compared with older ones.
    pub fn plan_lookup<'d>(&self, others: impl IntoIterator<Item = &'d Self>) -> Option<SampleKeys> {
        let mut revisions = BTreeSet::new();
        for other in others {
            if self.needs_sample_for(other) {
                revisions.insert(other.revision);
            }
        }

        if revisions.is_empty() {
            return None;
        }
        Some(SampleKeys { data_dir: self.data_dir.clone()?, revisions: revisions.into_iter().collect() })
    }

    /// Whether a sample of this database at the revision of `other` could decide their comparison.
    fn needs_sample_for(&self, other: &Self) -> bool {
        let is_older_with_writes = (2..self.revision).contains(&other.revision);
        if !is_older_with_writes || self.sample_at(other.revision).is_some() {
            return false;
        }
        matches!(other.compare_keys(self), KeyEvidence::Inconclusive | KeyEvidence::OneValueDiffers)
    }

    fn sample_at(&self, revision: u64) -> Option<&KeySample> {
        self.samples.iter().find(|sample| sample.revision == revision)
    }

    /// Compares this database with one whose revision is at least as high.
    ///
    /// If the last keys were deleted and compacted, only the member's last request in the other WAL is evidence. Terms
    /// and indexes repeat after a rollback, so the request's ID must match too.
    pub(super) fn compare_keys(&self, newer: &Self) -> KeyEvidence {
        let (Some(own), Some(newer_now)) = (self.sample_at(self.revision), newer.sample_at(newer.revision)) else {
            return KeyEvidence::NotSampled;
        };
        // The newer database as it was at this revision, if that was looked up.
        let newer_then = newer.sample_at(self.revision);
        let closest = newer_then.unwrap_or(newer_now);

        if let Some(conflict) = find_conflict(own, closest) {
            return conflict;
        }
        if has_last_write(closest, own) || own == newer_now {
            return KeyEvidence::SameLastWrite;
        }

        let mut newer_writes = closest.writes.iter().chain(&newer_now.writes);
        if newer_writes.any(|write| is_missing_from(own, write)) {
            return KeyEvidence::Forked;
        }

        if let Some(newer_then) = newer_then
            && is_overwritten(own, newer_then, newer_now)
        {
            return KeyEvidence::Overwritten;
        }
        KeyEvidence::Inconclusive
    }

    /// Whether this database only has a higher revision than `other` because a recovery has raised it.
    pub(super) fn is_raised_copy_of(&self, other: &Self) -> bool {
        let Some(own) = self.sample_at(self.revision) else {
            return false;
        };
        other.samples.iter().any(|sample| has_last_write(sample, own))
    }
}

/// Compares the writes that have the same place in both histories. Returns `None` if they are all equal.
fn find_conflict(older: &KeySample, newer: &KeySample) -> Option<KeyEvidence> {
    // The newest first.
    let pairs: Vec<_> = older.writes.iter().filter_map(|write| Some((write, newer.find_counterpart(write)?))).collect();
    let differing: Vec<_> = pairs.iter().filter(|(write, counterpart)| write != counterpart).collect();

    match differing.as_slice() {
        [] => None,
        [only] => {
            let (write, counterpart) = only;
            // A fork would also have changed the later writes.
            let later_writes_agree = pairs.first() != Some(only);
            if write.key == counterpart.key && later_writes_agree {
                Some(KeyEvidence::OneValueDiffers)
            } else {
                Some(KeyEvidence::Forked)
            }
        }
        _ => Some(KeyEvidence::Forked),
    }
}

/// Whether `newer` has the last write of `older`, at the same revision.
fn has_last_write(newer: &KeySample, older: &KeySample) -> bool {
    let Some(last_sampled) = older.writes.first() else {
        return false;
    };

    // A compaction may have dropped later deletions, and then this write is not the last. A gap of `MIN_BUMP` or more
    // is the revision bump of a recovery.
    let gap = older.revision.saturating_sub(last_sampled.revision);
    let may_have_later_deletions = (1..MIN_BUMP).contains(&gap);
    if may_have_later_deletions {
        return false;
    }

    newer.find_counterpart(last_sampled) == Some(last_sampled)
}

/// Whether `write` shows that its key existed at the revision of `older`, which does not have it in that form.
fn is_missing_from(older: &KeySample, write: &WriteDigest) -> bool {
    if write.is_deletion() {
        return false;
    }

    // Outside this range, the sample may lack a key that its database has.
    let is_covered = |revision: u64| revision > older.complete_after && revision <= older.revision;
    if is_covered(write.revision) {
        return older.find_counterpart(write).is_none();
    }
    if is_covered(write.created) {
        let has_key = older.writes.iter().any(|own| own.key == write.key && own.created == write.created);
        return !has_key;
    }
    false
}

/// The histories agree up to their newest common write. Checks that no later write of `older` still matters.
fn is_overwritten(older: &KeySample, newer_then: &KeySample, newer_now: &KeySample) -> bool {
    // Only a compaction explains why the newer database lacks those writes.
    if newer_then.compacted < older.revision {
        return false;
    }

    for write in &older.writes {
        let is_common = newer_then.find_counterpart(write).is_some();
        if is_common {
            return true;
        }

        let is_obsolete = if write.is_deletion() {
            newer_then.find_key(write.key).is_none()
        } else {
            has_later_version(newer_now, write, older.revision)
        };
        if !is_obsolete {
            return false;
        }
    }

    // Without a common write, a key outside the sample could still matter. 0 means that the sample has all keys.
    older.complete_after == 0
}

/// Whether `sample` has updated the key of `write` after `revision`. A key that was deleted and created again does not
/// count.
fn has_later_version(sample: &KeySample, write: &WriteDigest, revision: u64) -> bool {
    let Some(later) = sample.find_key(write.key) else {
        return false;
    };
    later.created == write.created && later.version > write.version && later.revision > revision
}
