//! Divides the key history of a database into rows, each of which is probably one action, in bounded memory.
//!
//! 1. `changes` turns the entries of each key into changes.
//! 2. `rows` visits the changes in the order of their revisions, and assigns each revision to a row. `actions` decides for Kubernetes
//!    objects, and `bursts` for other keys.
//! 3. `summary` ranks the rows for `history`. `restore-keys --change` reads the members of one row instead.
//!
//! The rows do not depend on the selection of keys, so both commands find the same rows.

mod actions;
mod bursts;
mod change;
mod changes;
mod rows;
mod scope;
mod summary;
mod times;

#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

use jiff::Timestamp;

use crate::etcd_files::keys::{DatabasePart, KeyValues, Selection, read_revision_range};
use crate::etcd_files::{Damage, Manifest};

pub use change::{Change, ChangeKind};
pub use rows::Members;
pub use scope::Scope;
pub use summary::{History, Listing, Row, State, Subject};

/// The part of the history to search.
#[derive(Clone, Debug)]
pub struct HistoryQuery<'a> {
    /// A selected Kubernetes object includes the objects that were deleted with it.
    pub selection: &'a Selection,
    /// The revisions that can be read.
    pub revisions: RangeInclusive<u64>,
}

impl<'a> HistoryQuery<'a> {
    /// Searches the whole history of a backup.
    pub fn for_backup(manifest: &Manifest, source: &DatabasePart, selection: &'a Selection) -> Result<Self, Damage> {
        let revisions = if manifest.lacks_history() { manifest.revisions() } else { read_revision_range(source)? };
        Ok(Self { selection, revisions })
    }
}

/// Finds the rows that are most likely to be accidental changes. `taken` is the time of the database's last revision.
pub fn search(
    source: &DatabasePart,
    query: &HistoryQuery<'_>,
    listing: Listing,
    taken: Option<Timestamp>,
) -> Result<History, Damage> {
    let values = KeyValues::open(source)?;
    let (changes, times) = changes::read(source, &values, query, None)?;
    let assigned = rows::assign(changes, &values, &times, query, None)?;
    let mut history = summary::rank(assigned, &values, listing)?;
    for row in &mut history.rows {
        row.time = times.at(row.first, taken);
    }
    Ok(history)
}

impl History {
    /// Replaces the estimates for the rows that begin at one of these revisions.
    pub fn set_exact_times(&mut self, times: &[(u64, Timestamp)]) {
        for row in &mut self.rows {
            if let Some((_, time)) = times.iter().find(|(revision, _)| *revision == row.first) {
                row.time = Some(*time);
                row.has_exact_time = true;
            }
        }
    }
}

/// Finds the row that contains `revision`, and returns its first revision and its selected changes.
pub fn find_row(
    source: &DatabasePart,
    query: &HistoryQuery<'_>,
    revision: u64,
) -> Result<Option<(u64, Members)>, Damage> {
    let values = KeyValues::open(source)?;
    let (changes, times) = changes::read(source, &values, query, Some(revision))?;
    let assigned = rows::assign(changes, &values, &times, query, Some(revision))?;
    Ok(assigned.members.only.map(|row| (row, assigned.members)))
}
