//! What the membership, the terms and the indexes of two data directories show about their histories.
//!
//! All of these can repeat after a rollback or a manual restore, so they never overrule the keys.

use super::{DataDirState, MemberRole};

/// This many common voters rule out a `--force-new-cluster` in between. That keeps only one voter, and then reuses
/// indexes for different entries under the same cluster ID.
pub const MIN_COMMON_VOTERS: usize = 2;

impl DataDirState {
    /// Whether the two members can never again be in one cluster.
    pub fn is_separate_from(&self, other: &Self) -> bool {
        self.cluster.zip(other.cluster).is_some_and(|(own, other)| own != other)
            || self.has_removed(other)
            || other.has_removed(self)
    }

    pub fn has_removed(&self, other: &Self) -> bool {
        self.cluster == other.cluster && other.member.is_some_and(|id| self.removed.contains(&id))
    }

    /// Whether this looks like an ordinary member of the cluster of `kept`, which may have fallen behind.
    pub fn may_be_peer_of(&self, kept: &Self) -> bool {
        // Only a restore gives a store more revisions than entries.
        let descends_from_restore = kept.restored || kept.revision > kept.consistent_index;
        self.may_share_log(kept) && (descends_from_restore || !self.restored)
    }

    pub(super) fn may_share_log(&self, kept: &Self) -> bool {
        // A backup has no Raft state.
        if kept.voters.is_empty() || self.is_separate_from(kept) && !self.was_removed_normally(kept) {
            return false;
        }

        let common_index = self.committed().min(kept.committed());
        if self.term_at(common_index).zip(kept.term_at(common_index)).is_some_and(|(own, other)| own != other) {
            return false;
        }
        // Terms never decrease within one log.
        if self.term_at(common_index).zip(kept.term_at(kept.committed())).is_some_and(|(own, later)| own > later) {
            return false;
        }

        let stores = [self, kept].map(|data| (data.consistent_index, data.revision.max(1)));
        stores.iter().any(|(index, _)| *index == 0) || is_one_store(stores[0], stores[1])
    }

    fn was_removed_normally(&self, kept: &Self) -> bool {
        let common = self.voters.iter().filter(|id| kept.voters.contains(id)).count();
        kept.has_removed(self) && (self.role == MemberRole::Removed || common >= MIN_COMMON_VOTERS)
    }

    /// `None`: that entry is not in the part of the WAL that was read.
    fn term_at(&self, index: u64) -> Option<u64> {
        let start = self.term_starts.iter().rfind(|start| start.index <= index)?;
        (index <= self.last_index).then_some(start.term)
    }

    /// Whether the WAL of `kept` has the last entry of this data directory, and therefore all earlier ones.
    pub(super) fn has_last_entry_in(&self, kept: &Self) -> bool {
        let has_same_end = self.last_index != kept.last_index || self.wal_end.request == kept.wal_end.request;
        self.has_readable_wal()
            && has_same_end
            && kept.term_at(self.last_index) == Some(self.last_term)
            && self.may_share_log(kept)
    }

    /// Whether this WAL may have writes that neither its own database nor `kept` has.
    pub(super) fn may_have_more_in_wal(&self, kept: &Self) -> bool {
        if self.running || self.unapplied == 0 {
            return false;
        }
        if kept.voters.is_empty() {
            return self.is_separate_from(kept);
        }

        let is_longer =
            self.last_index > kept.last_index.max(kept.consistent_index) && self.last_term >= kept.last_term;
        !self.may_share_log(kept) || is_longer && self.revision + self.unapplied > kept.revision + kept.unapplied
    }

    /// Whether `kept` is this very data directory, or was made from it.
    pub(super) fn is_source_of(&self, kept: &Self) -> bool {
        if self.member.is_none() || (self.cluster, self.member) != (kept.cluster, kept.member) {
            return false;
        }
        let has_same_database = (self.consistent_index, self.revision) == (kept.consistent_index, kept.revision);
        let has_same_wal = (self.last_term, self.last_index) == (kept.last_term, kept.last_index);
        has_same_database && (has_same_wal || self.unapplied == 0)
    }
}

/// Whether one store can pass through both of these states, each an index and its revision. An entry raises the revision
/// by one at most. A manual restore may keep the IDs, but its log begins again while its revision does not.
pub fn is_one_store(one: (u64, u64), other: (u64, u64)) -> bool {
    let earlier = one.min(other);
    let later = one.max(other);
    later.1.checked_sub(earlier.1).is_some_and(|writes| writes <= later.0 - earlier.0)
}
