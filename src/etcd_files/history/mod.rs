//! Finds the largest deletions and overwrites in the key history of a database, in bounded memory.
//!
//! `changes` turns the entries of each key into changes, and sorts those by revision. `bursts` joins the changes that one command undoes.

mod bursts;
mod changes;
mod scope;
mod times;

#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

use jiff::Timestamp;
use serde::Serialize;

use super::damage::Damage;
use super::keys::{Selection, unsorted};
use super::source::ReadAt;

pub use scope::Scope;

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ChangeKind {
    Deleted,
    Overwritten,
}

/// Changes of related keys that are close together. At revision `first - 1`, each key had its value from before the change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Burst {
    pub kind: ChangeKind,
    pub scope: Scope,
    pub keys: u64,
    pub first: u64,
    pub last: u64,
    /// The keys had leases, so a deletion is probably an expiry.
    pub leased: bool,
    /// Kubernetes began the deletion at a revision that is compacted.
    pub partial: bool,
    /// Approximate, and from the clocks of clients.
    pub time: Option<Timestamp>,
}

impl Burst {
    /// The revision from which the keys are restored.
    pub fn undo_revision(&self) -> u64 {
        self.first.saturating_sub(1)
    }
}

/// The part of the history to search.
#[derive(Clone, Debug)]
pub struct Query<'a> {
    pub selection: &'a Selection,
    /// The revisions that can be read.
    pub revisions: RangeInclusive<u64>,
    /// The time at which the database was at its last revision, if it is known.
    pub taken: Option<Timestamp>,
    /// The most bursts to return, apart from the newest deletion.
    pub limit: usize,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The largest first, and those of leased keys last. The newest deletion is always included. For a single key, the newest first.
    pub bursts: Vec<Burst>,
    /// The number of bursts that were left out.
    pub omitted: u64,
}

/// Reads the database once.
pub fn search<S: ReadAt + ?Sized>(source: &S, query: &Query<'_>) -> Result<History, Damage> {
    let found = changes::read(source, query)?;
    let mut bursts = bursts::Bursts::new(query, &found.sweeps);
    for change in found.sorted {
        let (written, mark) = change.map_err(|error| unsorted(&error))?;
        bursts.add(changes::Change::read(written, mark));
    }
    let mut history = bursts.finish();
    for burst in &mut history.bursts {
        burst.time = found.times.at(burst.first);
    }
    Ok(history)
}
