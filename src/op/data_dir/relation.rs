//! Compares the writes in two data directories.
//!
//! A restore, a rollback and `force-new-cluster` each start a new history, often under the same cluster ID. The same
//! revision then names different writes, so the writes themselves and the membership are compared first.

use super::{DataDirState, MemberRole};
use crate::etcd_files::summary::WriteDigest;

/// The minimum revision bump of a recovery, unless the operator specifies one.
pub const MIN_BUMP: u64 = 1_000_000_000;

/// How a data directory relates to the data that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The kept data has all of its writes.
    Contained,
    /// It has later writes of the same history.
    Ahead,
    /// It has writes of another history.
    Diverged,
    /// It has no higher revision, and its last write cannot be compared.
    Unknown,
}

impl DataDirState {
    pub fn relation_to(&self, kept: &Self) -> Relation {
        if !self.has_data || self.revision + self.unapplied <= 1 {
            return Relation::Contained;
        }
        if self.revision <= 1 || kept.store_revision().is_none() {
            return Relation::Unknown;
        }
        if self.contradicts(kept) {
            return Relation::Diverged;
        }
        let is_separate = self.is_separate_from(kept);
        if self.last_write_is_in(kept) {
            let may_have_more_in_wal = is_separate && !self.running && self.unapplied > 0;
            return if may_have_more_in_wal { Relation::Unknown } else { Relation::Contained };
        }
        match (self.revision > kept.revision_after_replay(), is_separate) {
            (true, false) => Relation::Ahead,
            (false, false) => Relation::Unknown,
            // This is also what an ordinary removal leaves behind.
            (false, true) if kept.has_removed(self) && self.committed() <= kept.last_index => Relation::Unknown,
            (_, true) => Relation::Diverged,
        }
    }

    /// Whether its data must be saved before the host joins the history of `kept`.
    pub fn may_have_own_writes(&self, kept: &Self) -> bool {
        match self.relation_to(kept) {
            Relation::Contained => false,
            Relation::Ahead | Relation::Diverged => true,
            // `force-new-cluster` keeps only one voter.
            Relation::Unknown => {
                let common = self.voters.iter().filter(|id| kept.voters.contains(id)).count();
                self.is_separate_from(kept) && self.role != MemberRole::Removed && common < 2
            }
        }
    }

    /// Whether the two members can never again be in one cluster.
    pub fn is_separate_from(&self, other: &Self) -> bool {
        self.cluster.zip(other.cluster).is_some_and(|(own, other)| own != other)
            || self.has_removed(other)
            || other.has_removed(self)
    }

    pub fn has_removed(&self, other: &Self) -> bool {
        self.cluster == other.cluster && other.member.is_some_and(|id| self.removed.contains(&id))
    }

    /// Whether the histories have forked. A fork changes all later writes, so a single older mismatch is only a corrupt
    /// value.
    fn contradicts(&self, other: &Self) -> bool {
        let common = self.recent_writes.iter().rev().filter_map(|own| Some(other.find_write_at_revision(own)? != own));
        let differs: Vec<bool> = common.collect();
        differs.first() == Some(&true) || differs.iter().filter(|differs| **differs).count() > 1
    }

    fn last_write_is_in(&self, other: &Self) -> bool {
        self.recent_writes.last().is_some_and(|last| {
            // A compaction may have dropped later deletions.
            let is_last = !(1..MIN_BUMP).contains(&self.revision.saturating_sub(last.0));
            is_last && other.find_write_at_revision(last) == Some(last)
        })
    }

    fn find_write_at_revision(&self, write: &WriteDigest) -> Option<&WriteDigest> {
        let found = self.recent_writes.binary_search_by_key(&(write.0, write.1), |own| (own.0, own.1));
        found.ok().map(|at| &self.recent_writes[at])
    }
}

#[cfg(test)]
mod tests {
    use super::Relation::{Ahead, Contained, Diverged, Unknown};
    use super::*;
    use crate::cluster::member::Id;

    /// Each letter is a write, from revision 2 on. A dot is one that is compacted or too old.
    fn data(member: u64, writes: &str) -> DataDirState {
        let revision = 1 + writes.len() as u64;
        let known = (2..).zip(writes.chars()).filter(|(_, letter)| *letter != '.');
        DataDirState {
            has_data: true,
            member: Some(Id(member)),
            cluster: Some(Id(7)),
            voters: vec![Id(1), Id(2), Id(3)],
            revision,
            commit: revision,
            last_index: revision,
            recent_writes: known.map(|(revision, letter)| (revision, 0, letter.into())).collect(),
            ..DataDirState::default()
        }
    }

    #[test]
    fn writes_decide_before_revisions() {
        for (own, kept, expected) in [
            ("", "abc", Contained),
            ("ab", "abc", Contained),
            ("abc", "ab", Ahead),
            ("ax", "abc", Diverged),
            ("axyz", "ab", Diverged),
            ("xyc", "abc", Diverged),
            ("xbc", "abc", Contained),
            ("ab", "..cd", Unknown),
            ("ab.", "abcd", Unknown),
        ] {
            assert_eq!(data(1, own).relation_to(&data(2, kept)), expected, "{own} and {kept}");
        }
    }

    #[test]
    fn membership_decides_if_the_writes_are_too_far_apart() {
        let forced = |writes| DataDirState { voters: vec![Id(3)], removed: vec![Id(1), Id(2)], ..data(3, writes) };
        assert_eq!(data(1, "...de").relation_to(&forced("ax")), Diverged);
        assert_eq!(forced("ax").relation_to(&data(1, "...de")), Diverged);
        assert!(data(1, "ab").may_have_own_writes(&forced("...yz")));
        let shrunk = DataDirState { voters: vec![Id(2), Id(3)], removed: vec![Id(1)], ..data(3, "...de") };
        assert!(!data(1, "ab").may_have_own_writes(&shrunk));
    }
}
