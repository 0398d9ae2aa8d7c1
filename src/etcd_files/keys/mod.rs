//! The keys of a backup at its last revision, in order, read without etcd.
//!
//! The database has its entries in the order of revisions. They are sorted by key in bounded memory, without their values, so that a database
//! of any size can be listed, measured and compared.

mod compaction;
pub(crate) mod difference;
mod replay;
mod revisions;
pub mod rewrite;
mod selection;
mod sorter;
mod stored;
mod values;
mod weight;

#[cfg(test)]
mod tests;

use std::hash::{BuildHasher, RandomState};
use std::io;

use super::bolt::{Bucket, Database};
use super::damage::Damage;
use super::key_value::{KeyValue, Revision, RevisionKey};
use super::source::ReadAt;

pub use difference::{KeyDifference, diff_keys};
pub use replay::{ChangeVisitor, KeptHistory, REVIVED_LEASE_TTL, Replay};
pub use revisions::read_revision_range;
pub use rewrite::write_logical_copy;
pub use selection::{Selection, parse_namespace};
pub use sorter::{EntrySummary, Sorted, Sorter};
pub use stored::DatabasePart;
pub use values::KeyValues;
pub use weight::{SpaceUsage, Weight, Weights, measure_space_usage};

/// A key with its history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyHistory {
    pub key: Vec<u8>,
    /// Its last entry; `None`: the key was deleted.
    pub latest: Option<EntrySummary>,
    /// The number of superseded revisions and tombstones.
    pub old_entries: u64,
    pub old_bytes: u64,
}

/// An iterator over the keys of a database, in key order.
pub struct Keys(Sorted);

impl Keys {
    pub fn read<S: ReadAt + ?Sized>(source: &S, selection: &Selection) -> Result<Self, Damage> {
        Self::read_with(source, selection, |_| 0)
    }

    /// Like `read`, with hashes of the values for comparisons.
    pub fn read_with_hashes<S: ReadAt + ?Sized>(
        source: &S,
        selection: &Selection,
        hasher: &RandomState,
    ) -> Result<Self, Damage> {
        Self::read_with(source, selection, |stored| hasher.hash_one(stored.value))
    }

    fn read_with<S: ReadAt + ?Sized>(
        source: &S,
        selection: &Selection,
        fingerprint: impl Fn(&KeyValue<'_>) -> u64,
    ) -> Result<Self, Damage> {
        let mut sorter = Sorter::default();
        for_each_entry(source, |DatabaseEntry { revision, deleted, stored, bytes }| {
            if !selection.contains(stored.key) {
                return Ok(());
            }
            let mark =
                EntrySummary { revision, deleted, leased: stored.lease != 0, bytes, value: fingerprint(&stored) };
            sorter.push(stored.key, mark).map_err(|error| sort_error(&error))
        })?;
        sorter.into_sorted().map(Self).map_err(|error| sort_error(&error))
    }

    /// The next key that exists at the last revision.
    pub fn next_present(&mut self) -> Result<Option<(Vec<u8>, EntrySummary)>, Damage> {
        for history in &mut *self {
            let history = history?;
            if let Some(latest) = history.latest {
                return Ok(Some((history.key, latest)));
            }
        }
        Ok(None)
    }
}

impl Iterator for Keys {
    type Item = Result<KeyHistory, Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        read_next_history(&mut self.0).map_err(|error| sort_error(&error)).transpose()
    }
}

/// Combines all entries of the next key.
fn read_next_history(entries: &mut Sorted) -> io::Result<Option<KeyHistory>> {
    let Some((key, mut last)) = entries.next().transpose()? else {
        return Ok(None);
    };

    let mut history = KeyHistory { key, ..KeyHistory::default() };
    while entries.peek() == Some(history.key.as_slice())
        && let Some((_, later)) = entries.next().transpose()?
    {
        history.old_entries += 1;
        history.old_bytes += last.bytes;
        last = later;
    }

    if last.deleted {
        history.old_entries += 1;
        history.old_bytes += last.bytes;
    } else {
        history.latest = Some(last);
    }
    Ok(Some(history))
}

/// Converts an I/O error on the sorter's temporary file.
pub fn sort_error(error: &io::Error) -> Damage {
    Damage::file(format!("its keys cannot be sorted in a temporary file: {error}"))
}

/// Reads the latest value of `key`.
pub fn read_value<S: ReadAt + ?Sized>(source: &S, key: &[u8]) -> Result<Option<Vec<u8>>, Damage> {
    let mut found = None;
    for_each_entry(source, |DatabaseEntry { deleted, stored, .. }| {
        if stored.key == key {
            found = (!deleted).then(|| stored.value.to_vec());
        }
        Ok(())
    })?;
    Ok(found)
}

/// Finds the bucket `key`, which holds the v3 keyspace.
pub(super) fn find_key_bucket<S: ReadAt + ?Sized>(
    database: &Database<'_, S>,
) -> Result<(Bucket, super::bolt::Visited), Damage> {
    let mut visited = database.new_visited_set();
    let mut buckets = database.read_buckets(&mut visited)?.into_iter();
    let found = buckets.find(|bucket| bucket.name == b"key");
    let missing = || Damage::file("it has no bucket `key`, and so no data of the v3 API");
    Ok((found.ok_or_else(missing)?, visited))
}

/// One entry of the bucket `key`.
#[derive(Clone, Copy)]
pub struct DatabaseEntry<'b> {
    pub revision: Revision,
    pub deleted: bool,
    pub stored: KeyValue<'b>,
    /// The space that it takes in the bucket.
    pub bytes: u64,
}

impl<'b> DatabaseEntry<'b> {
    fn decode(key: RevisionKey, value: &'b [u8]) -> Option<Self> {
        let RevisionKey { revision, deleted } = key;
        Some(Self { revision, deleted, stored: KeyValue::decode(value)?, bytes: (key.size() + value.len()) as u64 })
    }
}

/// Visits the entries in revision order.
pub fn for_each_entry<S: ReadAt + ?Sized>(
    source: &S,
    mut visit: impl FnMut(DatabaseEntry<'_>) -> Result<(), Damage>,
) -> Result<(), Damage> {
    let database = Database::open(source)?;
    let (bucket, mut visited) = find_key_bucket(&database)?;
    database.walk_bucket(&bucket, &mut visited, |page, key, value| {
        let entry = RevisionKey::parse(key).and_then(|key| DatabaseEntry::decode(key, value));
        let entry = entry.ok_or_else(|| Damage::page(page, "holds an entry that is not a key of a client"))?;
        // `snapshot restore --bump-revision` leaves an entry without a key.
        if entry.stored.key.is_empty() {
            return Ok(());
        }
        visit(entry)
    })
}
