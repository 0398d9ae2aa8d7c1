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
        let revisions: BTreeSet<u64> = others
            .into_iter()
            .filter(|older| (2..self.revision).contains(&older.revision) && self.sample_at(older.revision).is_none())
            .filter(|older| {
                matches!(older.compare_keys(self), KeyEvidence::Inconclusive | KeyEvidence::OneValueDiffers)
            })
            .map(|older| older.revision)
            .collect();
        if revisions.is_empty() {
            return None;
        }
        Some(SampleKeys { data_dir: self.data_dir.clone()?, revisions: revisions.into_iter().collect() })
    }

    fn sample_at(&self, revision: u64) -> Option<&KeySample> {
        self.samples.iter().find(|sample| sample.revision == revision)
    }

    pub(super) fn compare_keys(&self, newer: &Self) -> KeyEvidence {
        let (Some(own), Some(latest)) = (self.sample_at(self.revision), newer.sample_at(newer.revision)) else {
            return KeyEvidence::NotSampled;
        };
        let then = newer.sample_at(self.revision);
        let other = then.unwrap_or(latest);

        let pairs: Vec<_> =
            own.writes.iter().filter_map(|write| Some((write, other.find_counterpart(write)?))).collect();
        let differing: Vec<_> = pairs.iter().filter(|(write, counterpart)| write != counterpart).collect();
        match differing.as_slice() {
            [] => {}
            // A fork would also have changed the later writes.
            [pair] if pair.0.key == pair.1.key && pairs.first() != Some(pair) => return KeyEvidence::OneValueDiffers,
            _ => return KeyEvidence::Forked,
        }

        if has_last_write(other, own) || own == latest {
            return KeyEvidence::SameLastWrite;
        }
        if other.writes.iter().chain(&latest.writes).any(|write| is_missing_from(own, write)) {
            return KeyEvidence::Forked;
        }
        if then.is_some_and(|then| is_overwritten(own, then, latest)) {
            return KeyEvidence::Overwritten;
        }
        KeyEvidence::Inconclusive
    }

    /// Whether this database only has a higher revision than `other` because a recovery has raised it.
    pub(super) fn is_raised_copy_of(&self, other: &Self) -> bool {
        let own = self.sample_at(self.revision);
        own.is_some_and(|own| other.samples.iter().any(|sample| has_last_write(sample, own)))
    }
}

fn has_last_write(newer: &KeySample, older: &KeySample) -> bool {
    older.writes.first().is_some_and(|last| {
        // A compaction may have dropped later deletions.
        let is_last = !(1..MIN_BUMP).contains(&older.revision.saturating_sub(last.revision));
        is_last && newer.find_counterpart(last) == Some(last)
    })
}

/// Whether `write` shows that its key existed at the revision of `older`, which does not have it in that form.
fn is_missing_from(older: &KeySample, write: &WriteDigest) -> bool {
    let is_covered = |revision: u64| revision > older.complete_after && revision <= older.revision;
    if write.is_deletion() {
        return false;
    }
    if is_covered(write.revision) {
        return older.find_counterpart(write).is_none();
    }
    is_covered(write.created) && !older.writes.iter().any(|own| own.key == write.key && own.created == write.created)
}

/// The histories agree up to their newest common write. Checks that no later write of `older` still matters.
fn is_overwritten(older: &KeySample, then: &KeySample, latest: &KeySample) -> bool {
    if then.compacted < older.revision {
        return false;
    }

    for write in &older.writes {
        if then.find_counterpart(write).is_some() {
            return true;
        }
        let is_obsolete = if write.is_deletion() {
            then.find_key(write.key).is_none()
        } else {
            latest.find_key(write.key).is_some_and(|later| {
                later.created == write.created && later.version > write.version && later.revision > older.revision
            })
        };
        if !is_obsolete {
            return false;
        }
    }
    older.complete_after == 0
}
