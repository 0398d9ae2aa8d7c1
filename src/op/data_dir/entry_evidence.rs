//! What the requests in two WALs show about their histories.
//!
//! A compaction erases deleted keys from a database, but not their requests from the WAL. Unlike terms and indexes, the
//! IDs of requests do not repeat in another history.

use std::collections::BTreeSet;

use super::{DataDirState, Relation};
use crate::etcd_files::wal::EntryId;
use crate::op::LookUpEntries;

impl DataDirState {
    /// The query for the entries that this data directory needs to be compared with older ones. It depends on the result
    /// of [`Self::plan_lookup`].
    pub fn plan_entry_lookup<'d>(&self, others: impl IntoIterator<Item = &'d Self>) -> Option<LookUpEntries> {
        let mut indexes = BTreeSet::new();
        for other in others {
            if self.needs_entries_for(other) {
                indexes.extend(other.wal_sample.iter().map(|entry| entry.index));
            }
        }

        indexes.retain(|index| self.find_entry(*index).is_none());
        if indexes.is_empty() {
            return None;
        }
        let indexes = indexes.into_iter().collect();
        Some(LookUpEntries { data_dir: self.data_dir.clone()?, wal_dir: self.wal_dir.clone(), indexes })
    }

    /// Whether the entries of this WAL could prove or disprove that it has all writes of `other`.
    fn needs_entries_for(&self, other: &Self) -> bool {
        let is_behind = other.wal_sample.last_request.is_some_and(|last| last.index <= self.committed());
        if !is_behind || !other.may_be_peer_of(self) {
            return false;
        }

        match other.relation_to(self) {
            Relation::Unknown => true,
            // A member from before a restore cannot follow, even if it lacks no write.
            Relation::Contained(proof) => proof.assumes_lagging_member() || (self.restored && !other.restored),
            Relation::Ahead | Relation::Diverged => false,
        }
    }

    /// `None`: it was not looked up, or the WAL no longer has it.
    fn find_entry(&self, index: u64) -> Option<&EntryId> {
        // The end of a corrupt WAL is unknown, and may have replaced any entry.
        if !self.has_readable_wal() {
            return None;
        }
        self.wal_sample.find(index).or_else(|| self.looked_up_entries.iter().find(|entry| entry.index == index))
    }

    /// Whether `kept` has committed the last request of this data directory. Raft accepts an entry only after all earlier
    /// ones of its leader, so `kept` then has every write.
    pub(super) fn has_last_request_in(&self, kept: &Self) -> bool {
        let Some(last) = &self.wal_sample.last_request else { return false };

        // Writes may follow in the unread part of a corrupt WAL, in a database that is ahead of its WAL, or as v2
        // requests, which are not sampled.
        let may_have_later_writes = !self.has_readable_wal() || self.consistent_index > self.last_index || self.v2_data;
        if may_have_later_writes {
            return false;
        }

        // The WAL of `kept` counts only as far as its database follows from it.
        let is_applied =
            last.index <= kept.committed() && kept.revision_after_start().is_some_and(|kept| self.revision <= kept);
        is_applied && kept.find_entry(last.index) == Some(last) && self.may_be_peer_of(kept)
    }

    /// Whether both have committed different entries at one index. Raft itself compares only terms, so it may have
    /// continued one history with the entries of another.
    pub(super) fn has_conflicting_entries(&self, kept: &Self) -> bool {
        let common_index = self.committed().min(kept.committed());
        let mut committed = self.wal_sample.iter().filter(|own| own.index <= common_index);
        committed.any(|own| kept.find_entry(own.index).is_some_and(|other| other != own))
    }
}
