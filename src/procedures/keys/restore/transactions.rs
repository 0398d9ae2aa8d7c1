//! Counts the transactions of an undo, and finds those that it would revert only in part.

use std::collections::BTreeMap;

use crate::base::humanize::format_count;
use crate::procedures::keys::history::{Change, ChangeKind};

/// Revisions are stored in blocks, so that a long row needs about one byte for each.
const BLOCK: u8 = 64;

const SELECTED: u8 = 1;
const REVERTED: u8 = 2;
const SKIPPED: u8 = 4;
const HAS_PUT: u8 = 8;

/// What the undo does with one key.
#[derive(Clone, Copy)]
pub(super) enum KeyOutcome {
    /// The key already has its previous value.
    Unchanged,
    Reverted,
    Skipped,
}

/// The flags of each revision, by block.
#[derive(Default)]
pub(super) struct Transactions(BTreeMap<u64, [u8; BLOCK as usize]>);

impl Transactions {
    pub(super) fn add(&mut self, change: &Change, outcome: KeyOutcome) {
        if change.is_expected() {
            return;
        }
        let outcome = match outcome {
            KeyOutcome::Unchanged => 0,
            KeyOutcome::Reverted => REVERTED,
            KeyOutcome::Skipped => SKIPPED,
        };
        let put = if change.kind == ChangeKind::Deleted { 0 } else { HAS_PUT };
        let offset = change.first.to_le_bytes()[0] % BLOCK;
        let block = self.0.entry(change.first - u64::from(offset)).or_insert([0; BLOCK as usize]);
        block[usize::from(offset)] |= SELECTED | outcome | put;
    }

    /// The first transaction of which some keys would be reverted and others skipped, such as half of a rename.
    ///
    /// A transaction that only deleted keys does not count. Its undo restores the missing keys and discards no value.
    pub(super) fn find_split(&self) -> Option<u64> {
        self.revisions_with(REVERTED | SKIPPED | HAS_PUT).next()
    }

    /// The warning for an undo of more than the transaction at revision `named`.
    pub(super) fn describe_join(&self, named: u64) -> Option<String> {
        let mut revisions = self.revisions_with(SELECTED);
        let first = revisions.next()?;
        let last = revisions.last()?;
        let count = format_count(self.revisions_with(SELECTED).count() as u64, "transaction", "transactions");
        Some(format!(
            "The undo joins {count}, from revision {first} to {last}. To undo only revision {named}, add --single."
        ))
    }

    fn revisions_with(&self, wanted: u8) -> impl Iterator<Item = u64> {
        let all = self.0.iter().flat_map(|(start, block)| (*start..=u64::MAX).zip(block));
        all.filter(move |(_, flags)| *flags & wanted == wanted).map(|(revision, _)| revision)
    }
}
