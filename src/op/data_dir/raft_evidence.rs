//! What the membership, the terms and the indexes of two data directories show about their histories.
//!
//! All of these can repeat after a rollback or a manual restore, so they never overrule the keys.

use super::{DataDirState, MemberRole};
use crate::etcd_files::store_position::{StorePosition, is_one_store};

/// This many common voters rule out a `--force-new-cluster` in between. That keeps only one voter, and then reuses
/// indexes for different entries under the same cluster ID.
pub const MIN_COMMON_VOTERS: usize = 2;

impl DataDirState {
    /// Whether the two members can never again be in one cluster.
    pub fn is_separate_from(&self, other: &Self) -> bool {
        let is_other_cluster = self.cluster.zip(other.cluster).is_some_and(|(own, other)| own != other);
        is_other_cluster || self.has_removed(other) || other.has_removed(self)
    }

    pub fn has_removed(&self, other: &Self) -> bool {
        self.cluster == other.cluster && other.member.is_some_and(|id| self.removed.contains(&id))
    }

    /// Whether this looks like an ordinary member of the cluster of `kept`, which may have fallen behind.
    pub fn may_be_peer_of(&self, kept: &Self) -> bool {
        let kept_descends_from_restore = kept.restored || kept.has_more_revisions_than_entries();
        // A restore starts a new history, possibly with the same IDs.
        if self.restored && !kept_descends_from_restore {
            return false;
        }
        self.may_share_log(kept)
    }

    /// Only a restore or a raised revision leads to this. A replay of the log from its start does not reach it.
    pub fn has_more_revisions_than_entries(&self) -> bool {
        self.revision > self.consistent_index
    }

    /// Whether the Raft state allows that both data directories have the same log.
    pub(super) fn may_share_log(&self, kept: &Self) -> bool {
        if !kept.has_raft_state() {
            return false;
        }
        if self.is_separate_from(kept) && !self.was_removed_normally(kept) {
            return false;
        }
        !self.has_other_log_than(kept)
    }

    /// Whether the committed entries, or the revisions that they have led to, show that these are two different logs.
    pub fn has_other_log_than(&self, kept: &Self) -> bool {
        if self.has_conflicting_terms(kept) || self.has_conflicting_entries(kept) {
            return true;
        }

        // Without a consistent index, the databases cannot be compared.
        let are_comparable = self.consistent_index > 0 && kept.consistent_index > 0;
        are_comparable && !is_one_store(self.store_position(), kept.store_position())
    }

    pub fn store_position(&self) -> StorePosition {
        StorePosition { index: self.consistent_index, revision: self.revision.max(1) }
    }

    /// False for a backup, which has only a database.
    fn has_raft_state(&self) -> bool {
        !self.voters.is_empty()
    }

    /// Whether `kept` has removed this member with a membership change, and not with `--force-new-cluster`.
    fn was_removed_normally(&self, kept: &Self) -> bool {
        if !kept.has_removed(self) {
            return false;
        }

        let knows_own_removal = self.role == MemberRole::Removed;
        let common_voters = self.voters.iter().filter(|id| kept.voters.contains(id)).count();
        knows_own_removal || common_voters >= MIN_COMMON_VOTERS
    }

    /// Whether the terms of the committed entries show that these are two different logs.
    fn has_conflicting_terms(&self, kept: &Self) -> bool {
        let common_index = self.committed().min(kept.committed());
        let Some(own_term) = self.term_at(common_index) else {
            return false;
        };

        let differs_at_common_index = kept.term_at(common_index).is_some_and(|term| term != own_term);
        // Terms never decrease within one log.
        let decreases_later = kept.term_at(kept.committed()).is_some_and(|term| term < own_term);
        differs_at_common_index || decreases_later
    }

    /// `None`: that entry is not in the part of the WAL that was read.
    fn term_at(&self, index: u64) -> Option<u64> {
        if index > self.last_index {
            return None;
        }
        let start = self.term_starts.iter().rfind(|start| start.index <= index)?;
        Some(start.term)
    }

    /// Whether the WAL of `kept` has the last entry of this data directory, and therefore all earlier ones.
    pub(super) fn has_last_entry_in(&self, kept: &Self) -> bool {
        // The last entry of a corrupt WAL is unknown.
        if !self.has_readable_wal() {
            return false;
        }
        // After a rollback, the same index and term can hold another request.
        if self.last_index == kept.last_index && self.wal_end.request != kept.wal_end.request {
            return false;
        }

        kept.term_at(self.last_index) == Some(self.last_term) && self.may_share_log(kept)
    }

    /// Whether this WAL may have writes that neither its own database nor `kept` has.
    pub(super) fn may_have_more_in_wal(&self, kept: &Self) -> bool {
        if self.running || self.unapplied == 0 {
            return false;
        }
        if !kept.has_raft_state() {
            return self.is_separate_from(kept);
        }
        // The indexes of another log say nothing about this one.
        if !self.may_share_log(kept) {
            return true;
        }

        let has_longer_log =
            self.last_index > kept.last_index.max(kept.consistent_index) && self.last_term >= kept.last_term;
        let may_reach_higher_revision = self.revision + self.unapplied > kept.revision + kept.unapplied;
        has_longer_log && may_reach_higher_revision
    }

    /// Whether `kept` is this very data directory, or was made from it.
    pub(super) fn is_source_of(&self, kept: &Self) -> bool {
        let is_same_member = self.member.is_some() && self.cluster == kept.cluster && self.member == kept.member;
        if !is_same_member {
            return false;
        }

        let has_same_database = self.consistent_index == kept.consistent_index && self.revision == kept.revision;
        let has_same_wal = self.last_term == kept.last_term && self.last_index == kept.last_index;
        // Another WAL matters only if this one has requests that are not in the database.
        has_same_database && (has_same_wal || self.unapplied == 0)
    }
}
