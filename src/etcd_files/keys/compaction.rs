//! Compacts a database while it is written. The last revisions stay, because they prove which members had the same data.

use std::collections::BTreeMap;
use std::io;

use super::{EntrySummary, Sorted, Sorter};
use crate::etcd_files::key_value::{Revision, RevisionKey};

/// The most revisions that stay.
const MAX_REVISIONS: u64 = 1000;
/// The history may take this part of the size of the present keys, or `MIN_BYTES` if that is more.
const SHARE_DIVISOR: u64 = 32;
const MIN_BYTES: u64 = 64 << 10;

/// Collects the entries, in any order, to choose the revision of the compaction.
pub(super) struct CompactionDraft {
    last: Revision,
    /// By revision. `value` is the revision from which on a compaction drops the entry.
    candidates: Sorter,
    present_bytes: u64,
    /// The bytes that became history at each of the last revisions.
    recent_bytes: BTreeMap<u64, u64>,
}

/// Decides about the entries in the order of their revisions.
pub(super) struct Compaction {
    pub(super) revision: u64,
    candidates: Sorted,
}

impl CompactionDraft {
    /// `last` is the last entry of the database.
    pub(super) fn new(last: Revision) -> Self {
        Self { last, candidates: Sorter::default(), present_bytes: 0, recent_bytes: BTreeMap::new() }
    }

    /// `obsolete_at` is the revision that overwrote or deleted the entry's key, if any did.
    pub(super) fn add(&mut self, entry: EntrySummary, obsolete_at: Option<u64>) -> io::Result<()> {
        // etcd's tools read the revision from the last entry, so it stays even if it is a deletion.
        match obsolete_at.filter(|_| entry.revision != self.last) {
            Some(revision) if revision <= self.last.main.saturating_sub(MAX_REVISIONS) => Ok(()),
            Some(revision) => {
                *self.recent_bytes.entry(revision).or_default() += entry.bytes;
                self.candidates.push(&entry.revision.encode(), EntrySummary { value: revision, ..entry })
            }
            None => {
                self.present_bytes += entry.bytes;
                self.candidates.push(&entry.revision.encode(), EntrySummary { value: u64::MAX, ..entry })
            }
        }
    }

    /// `None`: the database is already compacted far enough, at `compacted`.
    pub(super) fn finish(self, compacted: u64) -> io::Result<Option<Compaction>> {
        let limit = MIN_BYTES.max(self.present_bytes / SHARE_DIVISOR);

        let mut revision = self.last.main.saturating_sub(MAX_REVISIONS);
        let mut kept_bytes = 0;
        for (obsolete_at, bytes) in self.recent_bytes.iter().rev() {
            kept_bytes += bytes;
            if kept_bytes > limit {
                revision = *obsolete_at;
                break;
            }
        }

        if revision <= compacted {
            return Ok(None);
        }
        Ok(Some(Compaction { revision, candidates: self.candidates.into_sorted()? }))
    }
}

impl Compaction {
    /// Whether the next entry of the bucket `key` stays.
    pub(super) fn keeps(&mut self, key: &[u8]) -> io::Result<bool> {
        // The entry of a raised revision has no client key, and so is no candidate.
        if !self.candidates.peek().is_some_and(|next| key.starts_with(next)) {
            return Ok(RevisionKey::parse(key).is_some_and(|parsed| parsed.revision.main > self.revision));
        }
        Ok(self.candidates.next().transpose()?.is_some_and(|(_, entry)| entry.value > self.revision))
    }
}
