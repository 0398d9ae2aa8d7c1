//! Compares the keys of two backups.

use std::cmp::Ordering;
use std::hash::RandomState;

use super::{Keys, Selection};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::source::ReadAt;

/// The change of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyDifference {
    Added,
    Changed,
    Removed,
}

/// Visits every changed key, in order. Compares values, not revisions: a key that was written again with the same value has not changed.
pub fn diff_keys<A: ReadAt + ?Sized, B: ReadAt + ?Sized>(
    from: &A,
    to: &B,
    selection: &Selection,
    mut visit: impl FnMut(KeyDifference, &[u8]) -> Result<(), Damage>,
) -> Result<(), Damage> {
    let hasher = RandomState::new();
    let mut before = Keys::read_with_hashes(from, selection, &hasher)?;
    let mut after = Keys::read_with_hashes(to, selection, &hasher)?;

    let mut old = before.next_present()?;
    let mut new = after.next_present()?;
    loop {
        let order = match (&old, &new) {
            (None, None) => return Ok(()),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some((old, _)), Some((new, _))) => old.cmp(new),
        };
        match (order, &old, &new) {
            (Ordering::Less, Some((key, _)), _) => visit(KeyDifference::Removed, key)?,
            (Ordering::Greater, _, Some((key, _))) => visit(KeyDifference::Added, key)?,
            (Ordering::Equal, Some((key, old)), Some((_, new))) if old.value != new.value => {
                visit(KeyDifference::Changed, key)?;
            }
            _ => {}
        }

        if order.is_le() {
            old = before.next_present()?;
        }
        if order.is_ge() {
            new = after.next_present()?;
        }
    }
}
