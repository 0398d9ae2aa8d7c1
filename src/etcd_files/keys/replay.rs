//! Writes a database and the changes that follow it into a snapshot that etcd can restore, in bounded memory.
//!
//! The entries are read twice. The first pass sorts them by key, which shows the leases in use and the entries that
//! have become history. The second pass copies them.

use std::cmp::Ordering;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io;

use prost::Message;

use super::compaction::{Compaction, CompactionDraft};
use super::{DatabaseEntry, EntrySummary, Keys, Sorted, Sorter, for_each_entry, read_revision_range, sort_error};
use crate::etcd_files::bolt::{Bucket, Database, Entries, Visited, Writer};
use crate::etcd_files::changes::{Change, Lease};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::{KeyValue, Revision};
use crate::etcd_files::salvage::append_digest;
use crate::etcd_files::source::ReadAt;

/// The TTL in seconds of a lease whose own TTL is not stored anywhere.
pub const REVIVED_LEASE_TTL: u64 = 60;

pub type ChangeVisitor<'v> = &'v mut dyn FnMut(&Change) -> Result<(), Damage>;

/// A database with the changes that continue it.
pub struct Replay<'a, S: ?Sized> {
    /// It may come from [`super::DatabasePart::as_of`].
    pub source: &'a S,
    /// Visits the changes in order, as often as it is called.
    pub changes: &'a dyn Fn(ChangeVisitor<'_>) -> Result<(), Damage>,
}

/// How much of the key history a new database gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptHistory {
    All,
    /// The cluster has compacted in the meantime, so all of it could exceed the quota.
    Recent,
}

/// The result of the first pass.
struct Index {
    /// By key.
    entries: Sorted,
    /// By lease ID. An entry is either the TTL of the lease, or has `leased` for a key that needs it.
    leases: Sorter,
    /// `None` without changes.
    last_change: Option<Revision>,
}

impl<'a, S: ReadAt + ?Sized> Replay<'a, S> {
    pub fn without_changes(source: &'a S) -> Self {
        Self { source, changes: &|_| Ok(()) }
    }

    /// Writes the snapshot into the empty file `to`.
    pub fn write(&self, kept: KeptHistory, to: File) -> Result<File, Damage> {
        let Index { mut entries, mut leases, last_change } = self.index(|stored| stored.lease)?;

        let mut draft = last_change.filter(|_| kept == KeptHistory::Recent).map(CompactionDraft::new);
        classify_entries(&mut entries, &mut leases, draft.as_mut()).map_err(|error| sort_error(&error))?;
        drop(entries);

        let mut leases = leases.into_sorted().map_err(|error| sort_error(&error))?;
        let compacted = *read_revision_range(self.source)?.start();
        let mut compaction =
            draft.map(|draft| draft.finish(compacted)).transpose().map_err(|error| sort_error(&error))?.flatten();

        let database = Database::open(self.source)?;
        let mut visited = database.new_visited_set();
        let mut writer = Writer::new(to).map_err(|error| write_error(&error))?;
        for bucket in &database.read_buckets(&mut visited)? {
            let old = OldBucket { database: &database, bucket, visited: &mut visited };
            match bucket.name.as_slice() {
                b"key" => self.write_keys(old, compaction.as_mut(), &mut writer)?,
                b"lease" => write_leases(old, &mut leases, &mut writer)?,
                b"meta" if last_change.is_some() => write_meta(old, compaction.as_ref(), &mut writer)?,
                _ => old.walk(|key, value| writer.put(key, value))?,
            }
            writer.end_bucket(&bucket.name).map_err(|error| write_error(&error))?;
        }
        writer.finish().and_then(append_digest).map_err(|error| write_error(&error))
    }

    /// The number of keys that are not the same in `other`, by value, revisions, version or lease.
    pub fn count_differences<O: ReadAt + ?Sized>(&self, other: &O) -> Result<u64, Damage> {
        let hasher = RandomState::new();
        let fingerprint = |stored: &KeyValue<'_>| hasher.hash_one(stored);
        let mut own_keys = Keys(self.index(fingerprint)?.entries);
        let mut other_keys = Keys(Replay::without_changes(other).index(fingerprint)?.entries);

        let mut differences = 0;
        let mut own = own_keys.next_present()?;
        let mut other = other_keys.next_present()?;
        loop {
            let order = match (&own, &other) {
                (None, None) => return Ok(differences),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((own, _)), Some((other, _))) => own.cmp(other),
            };
            differences += u64::from(own != other);

            if order.is_le() {
                own = own_keys.next_present()?;
            }
            if order.is_ge() {
                other = other_keys.next_present()?;
            }
        }
    }

    fn index(&self, fingerprint: impl Fn(&KeyValue<'_>) -> u64) -> Result<Index, Damage> {
        let mut entries = Sorter::default();
        let mut add = |DatabaseEntry { revision, deleted, stored, bytes }: DatabaseEntry<'_>| {
            let mark =
                EntrySummary { revision, deleted, leased: stored.lease != 0, bytes, value: fingerprint(&stored) };
            entries.push(stored.key, mark).map_err(|error| sort_error(&error))
        };
        for_each_entry(self.source, &mut add)?;

        let mut leases = Sorter::default();
        let mut last_change: Option<Revision> = None;
        (self.changes)(&mut |change| {
            for (key, value) in change.entries() {
                let invalid = || Damage::file(format!("revision {} has an invalid event", change.revision));
                add(DatabaseEntry::decode(key, value).ok_or_else(invalid)?)?;
                last_change = Some(key.revision);
            }

            let Some(Lease { id, ttl }) = change.lease else { return Ok(()) };
            // A client may grant an ID again, so the order matters.
            let mark =
                EntrySummary { revision: last_change.unwrap_or_default(), value: ttl, ..EntrySummary::default() };
            leases.push(&id.to_be_bytes(), mark).map_err(|error| sort_error(&error))
        })?;

        Ok(Index { entries: entries.into_sorted().map_err(|error| sort_error(&error))?, leases, last_change })
    }

    fn write_keys(
        &self,
        old: OldBucket<'_, S>,
        mut compaction: Option<&mut Compaction>,
        writer: &mut Writer,
    ) -> Result<(), Damage> {
        let mut write = |key: &[u8], value: &[u8]| {
            let is_kept = compaction.as_mut().map_or(Ok(true), |compaction| compaction.keeps(key))?;
            if is_kept { writer.put(key, value) } else { Ok(()) }
        };

        old.walk(&mut write)?;
        (self.changes)(&mut |change| {
            let written = change.entries().try_for_each(|(key, value)| write(&key.encode(), value));
            written.map_err(|error| write_error(&error))
        })
    }
}

/// Notes the leases of the present keys, and tells the compaction when each entry became history.
fn classify_entries(
    entries: &mut Sorted,
    leases: &mut Sorter,
    mut compaction: Option<&mut CompactionDraft>,
) -> io::Result<()> {
    let mut classify = |entry: EntrySummary, obsolete_at: Option<u64>| {
        if obsolete_at.is_none() && entry.leased {
            leases.push(&entry.value.to_be_bytes(), EntrySummary { leased: true, ..EntrySummary::default() })?;
        }
        compaction.as_mut().map_or(Ok(()), |compaction| compaction.add(entry, obsolete_at))
    };

    let mut superseded = None;
    while let Some((key, entry)) = entries.next().transpose()? {
        if let Some(earlier) = superseded.take() {
            classify(earlier, Some(entry.revision.main))?;
        }

        if entry.deleted {
            classify(entry, Some(entry.revision.main))?;
        } else if entries.peek() == Some(key.as_slice()) {
            superseded = Some(entry);
        } else {
            classify(entry, None)?;
        }
    }
    Ok(())
}

/// A bucket of the source.
struct OldBucket<'a, S: ?Sized> {
    database: &'a Database<'a, S>,
    bucket: &'a Bucket,
    visited: &'a mut Visited,
}

impl<S: ReadAt + ?Sized> OldBucket<'_, S> {
    fn walk(self, mut write: impl FnMut(&[u8], &[u8]) -> io::Result<()>) -> Result<(), Damage> {
        self.database.walk_bucket(self.bucket, self.visited, |_, key, value| {
            write(key, value).map_err(|error| write_error(&error))
        })
    }
}

/// Leases have no history. etcd never expires a key whose lease is missing, so each missing lease is recreated.
fn write_leases<S: ReadAt + ?Sized>(
    old: OldBucket<'_, S>,
    leases: &mut Sorted,
    writer: &mut Writer,
) -> Result<(), Damage> {
    old.walk(|id, record| {
        while leases.peek().is_some_and(|next| next < id) {
            write_next_lease(leases, None, writer)?;
        }
        if leases.peek() == Some(id) { write_next_lease(leases, Some(record), writer) } else { writer.put(id, record) }
    })?;

    while leases.peek().is_some() {
        write_next_lease(leases, None, writer).map_err(|error| write_error(&error))?;
    }
    Ok(())
}

/// `old_record` is the one that the source has for this lease.
fn write_next_lease(leases: &mut Sorted, old_record: Option<&[u8]>, writer: &mut Writer) -> io::Result<()> {
    let key = leases.peek().unwrap_or_default().to_vec();
    let mut is_needed = false;
    let mut ttl = None;
    while leases.peek() == Some(key.as_slice())
        && let Some((_, mark)) = leases.next().transpose()?
    {
        if mark.leased {
            is_needed = true;
        } else {
            ttl = Some(mark.value);
        }
    }

    match old_record {
        Some(record) if ttl.is_none() => writer.put(&key, record),
        None if !is_needed => Ok(()),
        _ => {
            let id = u64::from_be_bytes(key.as_slice().try_into().map_err(io::Error::other)?);
            writer.put(&key, &Lease { id, ttl: ttl.unwrap_or(REVIVED_LEASE_TTL) }.encode_to_vec())
        }
    }
}

fn write_meta<S: ReadAt + ?Sized>(
    old: OldBucket<'_, S>,
    compaction: Option<&Compaction>,
    writer: &mut Writer,
) -> Result<(), Damage> {
    let mut meta = Entries::new();
    old.walk(|key, value| {
        meta.insert(key.to_vec(), value.to_vec());
        Ok(())
    })?;

    // The Raft index of the changes is unknown. With that of the source, a WAL would apply them a second time.
    meta.insert(b"consistent_index".to_vec(), 0_u64.to_be_bytes().to_vec());
    if let Some(compaction) = compaction {
        for name in ["finishedCompactRev", "scheduledCompactRev"] {
            meta.insert(name.into(), Revision::first_of(compaction.revision).encode());
        }
    }
    meta.iter().try_for_each(|(key, value)| writer.put(key, value)).map_err(|error| write_error(&error))
}

fn write_error(error: &io::Error) -> Damage {
    Damage { page: None, reason: format!("failed to write the new database: {error}"), unreadable: true }
}

#[cfg(test)]
mod tests;
