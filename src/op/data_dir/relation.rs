//! Decides whether one copy of the data has all writes of another.
//!
//! A restore, a rollback and `force-new-cluster` each start a new history, often under the same cluster ID. The same
//! revision then names different writes, so a higher revision proves nothing.

#[cfg(test)]
mod tests;

use super::DataDirState;
use super::key_evidence::KeyEvidence;

/// How a data directory relates to the data that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Contained(Proof),
    /// It has a higher revision, and nothing shows a fork.
    Ahead,
    /// It has writes of another history.
    Diverged,
    /// It may have writes that the kept data lacks.
    Unknown,
}

/// The kept data has every write of a data directory. Only [`DataDirState::relation_to`] constructs this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof(Basis);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Basis {
    NoWrites,
    SameData,
    SameLastWrite,
    SameLastRequest,
    SameRaftEntry,
    Overwritten,
}

impl Proof {
    /// Whether it holds only for a member that has fallen behind, and not for a quorum that was rolled back.
    pub fn assumes_lagging_member(self) -> bool {
        matches!(self.0, Basis::Overwritten | Basis::SameRaftEntry)
    }
}

impl Relation {
    pub fn proof(self) -> Option<Proof> {
        match self {
            Self::Contained(proof) => Some(proof),
            Self::Ahead | Self::Diverged | Self::Unknown => None,
        }
    }
}

impl DataDirState {
    /// The result is `Unknown` more often if the newer side lacks the results of [`Self::plan_lookup`] and
    /// [`Self::plan_entry_lookup`].
    pub fn relation_to(&self, kept: &Self) -> Relation {
        if self.has_no_writes() {
            return Relation::Contained(Proof(Basis::NoWrites));
        }

        let keys = if self.revision <= kept.revision { self.compare_keys(kept) } else { kept.compare_keys(self) };
        if keys == KeyEvidence::Forked {
            return Relation::Diverged;
        }
        if let Some(basis) = self.find_basis(kept, keys) {
            return Relation::Contained(Proof(basis));
        }

        // Without a proof, the revisions can still show that writes are missing, if both are known.
        if self.revision <= 1 || kept.store_revision().is_none() {
            return Relation::Unknown;
        }
        // A lower revision proves nothing, because it may belong to another history.
        if self.revision <= kept.revision_after_replay() {
            return Relation::Unknown;
        }
        if self.is_separate_from(kept) { Relation::Diverged } else { Relation::Ahead }
    }

    /// Whether neither the database nor the WAL has a write.
    fn has_no_writes(&self) -> bool {
        if !self.has_data {
            return true;
        }

        // An unreadable database also has revision 0, and must not pass for an empty one.
        let is_readable = self.store_revision().is_some() || self.unread_reason.is_some();
        is_readable && self.revision <= 1 && self.unapplied == 0
    }

    /// The evidence that `kept` has every write of this data directory, if there is any.
    fn find_basis(&self, kept: &Self, keys: KeyEvidence) -> Option<Basis> {
        // The value may be corrupt on either side, so this data directory may have the only correct one.
        if keys == KeyEvidence::OneValueDiffers {
            return None;
        }
        if self.is_source_of(kept) {
            return Some(Basis::SameData);
        }
        // The keys say nothing about writes that are only in the WAL.
        if self.may_have_more_in_wal(kept) {
            return None;
        }

        let is_older = self.revision <= kept.revision;
        let has_same_last_write =
            if is_older { keys == KeyEvidence::SameLastWrite } else { self.is_raised_copy_of(kept) };
        if has_same_last_write {
            return Some(Basis::SameLastWrite);
        }
        if self.has_last_request_in(kept) {
            return Some(Basis::SameLastRequest);
        }
        // Another history can have later versions of the same keys too.
        if is_older && keys == KeyEvidence::Overwritten && self.may_be_peer_of(kept) {
            return Some(Basis::Overwritten);
        }

        // Terms and indexes can repeat, so Raft decides only about writes that are not in two readable databases.
        let continues_kept_database = !is_older && keys == KeyEvidence::SameLastWrite;
        let is_only_in_wal = self.revision <= 1 || continues_kept_database;
        if !is_only_in_wal && keys != KeyEvidence::NotSampled {
            return None;
        }

        // Each unapplied request raises the revision by one at most.
        let kept_can_reach_revision = self.revision <= kept.revision.max(1) + kept.unapplied;
        if kept_can_reach_revision && self.has_last_entry_in(kept) {
            return Some(Basis::SameRaftEntry);
        }
        None
    }
}
