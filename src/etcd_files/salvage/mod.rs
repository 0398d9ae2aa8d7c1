//! Builds a new database from all readable parts of damaged ones. This is the last resort.
//!
//! All replicas store the same entries under the same revisions, so one may have entries that another has lost. The WAL
//! fills gaps and adds entries that no database has applied yet. Keys whose latest value is uncertain are reported. The
//! new database keeps only the latest value of each key, because the history would be incomplete.

mod admission;
mod compare;
mod history;
mod holes;
mod log;
pub(super) mod read_checks;
mod replay;
mod replica;
mod report;
mod request;
mod spans;
mod state;
mod unreferenced;
mod write;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io;

use super::archive::{self, ArchiveFile};
use super::data_dir::{find_database, find_root};
use super::source::FileSource;
use super::wal::{Entries, SegmentName};
use log::collect_wal_changes;
use replica::{AllEntries, Replica};
use report::{MAX_LISTED, USER_CHANGES, list_names};
use spans::{RevisionRange, intersect, merge, subtract};
use unreferenced::add_unreferenced;

use crate::base::sort::CollectMap;

pub use history::{find_replay_index, wal_continues_database};
pub use report::Salvaged;
pub(super) use write::{BUCKETS, append_digest};

/// The database and WAL of one member.
#[derive(Debug)]
pub struct DamagedReplica {
    /// The host that it is from, or its path.
    pub name: String,
    /// The file `member/snap/db`, or a snapshot.
    pub database: Option<FileSource>,
    /// The WAL segments, in order.
    pub log: Vec<FileSource>,
}

impl DamagedReplica {
    /// Opens a database, a snapshot, or the archive of a data directory.
    pub fn from_file(name: &str, file: File) -> io::Result<Self> {
        let name = name.to_owned();
        if !archive::is_archive(&file) {
            return Ok(Self { name, database: Some(FileSource::new(file)?), log: Vec::new() });
        }
        let entries = archive::list_contiguous_files(&file)
            .map_err(|damage| io::Error::other(format!("{damage}: unpack it (tar -xf), then salvage the directory")))?;
        let open = |entry: &ArchiveFile| file.try_clone().map(|file| FileSource::of(file, entry.offset, entry.size));
        let wal_dir = format!("{}member/wal/", find_root(&entries));
        let segments =
            entries.iter().filter_map(|entry| Some((entry.path.strip_prefix(&wal_dir)?.parse().ok()?, entry)));
        let segments: BTreeMap<SegmentName, &ArchiveFile> = segments.collect_map();
        for (name, entry) in &segments {
            super::wal::check_segment_size(name, entry.size)?;
        }
        Ok(Self {
            name,
            database: find_database(&entries).map(open).transpose()?,
            log: segments.into_values().map(open).collect::<io::Result<_>>()?,
        })
    }
}

/// The new backup.
#[derive(Debug)]
pub struct SalvagedBackup {
    pub file: File,
    pub salvaged: Salvaged,
    /// The member ID and cluster ID from the WAL.
    pub identity: Option<(u64, u64)>,
}

/// Writes a snapshot into the empty file `to`: a database, followed by its digest.
pub fn salvage(inputs: &[DamagedReplica], to: File) -> io::Result<SalvagedBackup> {
    let mut found = AllEntries::default();
    let databases = inputs.iter().filter_map(|input| input.database.as_ref());
    let replicas: Vec<Replica<'_>> =
        databases.enumerate().map(|(number, source)| Replica::read(source, number, &mut found)).collect();

    let mut lost = find_lost_revisions(&replicas);
    let mut affected_keys = drop_compacted_entries(&replicas, &lost, &mut found);
    if !lost.is_empty() {
        let unreferenced = add_unreferenced(&replicas, &lost, &mut found);
        lost = subtract(&lost, &unreferenced.known);
        affected_keys.extend(unreferenced.mentioned);
    }

    let logs = inputs.iter().map(|input| Entries::read(input.log.iter().collect()));
    let log = logs.max_by_key(|entries| entries.last);
    let is_truncated = log.as_ref().is_some_and(|entries| !entries.complete);
    let entries = log.filter(|entries| entries.find_first_contiguous_index().is_some());
    let replayed = entries.as_ref().map(|entries| collect_wal_changes(entries, &replicas, &lost, &mut found));
    let replayed = replayed.unwrap_or_default();
    lost = replayed.subtract_covered(lost);
    if is_truncated || replayed.has_gap {
        lost.push(RevisionRange::after(found.highest.revision));
        lost = merge(lost);
    }

    affected_keys.extend(replayed.undetermined.iter().cloned());
    let settled: HashSet<&[u8]> = replayed.added.iter().map(|(_, added)| added.key.as_slice()).collect();
    affected_keys.retain(|key| !settled.contains(key.as_slice()));
    let disputed = found.latest.iter().filter(|(_, latest)| latest.is_disputed());
    affected_keys.extend(disputed.map(|(key, _)| key.to_vec()));
    // `snapshot restore --bump-revision` leaves an entry without a key.
    affected_keys.retain(|key| !key.is_empty());
    affected_keys.sort();
    affected_keys.dedup();

    let lost_keys = count_lost_keys(&replicas, &lost, found.highest.revision.main);
    let mut salvaged = Salvaged {
        from: inputs.iter().map(|input| input.name.clone()).collect(),
        pages: replicas.iter().map(|replica| replica.damaged_pages).sum(),
        missing: lost_keys.count.max(affected_keys.len() as u64),
        estimated: lost_keys.is_estimate,
        revisions: lost.iter().take(MAX_LISTED).map(RevisionRange::first_and_last).collect(),
        keys: list_names(&affected_keys),
        uncertain: replayed.uncertain.len() as u64,
        uncertain_keys: list_names(&replayed.uncertain),
        from_log: replayed.added.len() as u64,
        replayed: replayed.replayed,
        etcd_error: None,
        parts: if replayed.user_changes > 0 { vec![USER_CHANGES.to_owned()] } else { Vec::new() },
    };

    let file = write::write_database(&replicas, &found, &replayed, to, &mut salvaged.parts)?;
    let identity = entries.and_then(|entries| entries.identity);
    Ok(SalvagedBackup { file, salvaged, identity })
}

/// Finds the revisions that no replica has. The most advanced replicas determine where the history ends.
fn find_lost_revisions(replicas: &[Replica<'_>]) -> Vec<RevisionRange> {
    let end = replicas.iter().filter_map(|replica| replica.revisions.last()).max();
    let applied = replicas.iter().map(|replica| replica.applied).max();
    // A replica with the last readable revision may still be behind one whose newest entries are damaged.
    let is_last = |replica: &Replica<'_>| {
        replica.revisions.last() == end && (replica.applied == 0 || Some(replica.applied) == applied)
    };
    let unknown = replicas.iter().map(|replica| if is_last(replica) { &replica.gaps } else { &replica.unknown });
    let shared = unknown.cloned().reduce(|one, other| intersect(&one, &other));
    merge(shared.unwrap_or_else(|| vec![RevisionRange::ALL]))
}

/// Removes superseded entries that another replica has compacted. Returns the keys whose latest change may be lost.
fn drop_compacted_entries(replicas: &[Replica<'_>], lost: &[RevisionRange], found: &mut AllEntries) -> Vec<Vec<u8>> {
    if replicas.len() <= 1 {
        return Vec::new();
    }

    let mut uncertain_keys = Vec::new();
    found.latest.retain(|key, latest| {
        let compacted_replicas = replicas.iter().filter(|replica| replica.has_dropped(latest.revision));
        // The later change that made it outdated was compacted as well.
        let Some(compacted) = compacted_replicas.map(|replica| replica.compacted).max() else { return true };
        let may_have_later_change = |span: &RevisionRange| {
            span.from.main <= compacted && span.below.is_none_or(|below| below > latest.revision)
        };
        if !latest.deleted && lost.iter().any(may_have_later_change) {
            uncertain_keys.push(key.to_vec());
        }
        false
    });
    uncertain_keys
}

#[derive(Default)]
struct LostKeys {
    count: u64,
    is_estimate: bool,
}

/// Counts the keys in the lost revisions up to `max_revision`.
fn count_lost_keys(replicas: &[Replica<'_>], lost: &[RevisionRange], max_revision: u64) -> LostKeys {
    let Some(replica) = replicas.iter().max_by_key(|replica| replica.revisions.len()) else {
        return LostKeys::default();
    };
    let compacted = replicas.iter().map(|replica| replica.compacted).max().unwrap_or_default();

    let mut lost_keys = LostKeys::default();
    for span in lost.iter().filter(|span| span.from.main <= max_revision) {
        let Some(length) = span.length() else { continue };
        // The end of a gap comes from a damaged page, and may be any number.
        let length = length.min(max_revision - span.from.main + 1);
        let is_compacted = span.from.main <= compacted;
        let by_revisions = if is_compacted { estimate_uncompacted(replica, span, length) } else { length };
        // A restore that bumped the revision has skipped revisions, usually a billion, that never had a key.
        let is_bumped = by_revisions > replica.capacity();
        lost_keys.count += if is_bumped { replica.estimate_from_pages(*span) } else { by_revisions };
        lost_keys.is_estimate |= is_compacted || is_bumped;
    }
    lost_keys
}

/// Estimates how many of the `length` revisions in a gap a compaction has left, from the revisions around the gap.
fn estimate_uncompacted(replica: &Replica<'_>, gap: &RevisionRange, length: u64) -> u64 {
    const SAMPLE_RADIUS: usize = 200;
    let index = replica.revisions.partition_point(|revision| *revision < gap.from);
    let near =
        &replica.revisions[index.saturating_sub(SAMPLE_RADIUS)..(index + SAMPLE_RADIUS).min(replica.revisions.len())];
    let reach = match near {
        [first, .., end] => (end.main.saturating_sub(first.main) + 1).saturating_sub(length),
        _ => 0,
    };
    let expected = u128::from(length) * near.len() as u128 / u128::from(reach.max(near.len() as u64).max(1));
    // Skipped revisions near the gap make its surroundings look almost empty.
    let at_least = if reach > replica.capacity() { replica.estimate_from_pages(*gap) } else { 1 };
    u64::try_from(expected).unwrap_or(length).max(at_least).min(length)
}
