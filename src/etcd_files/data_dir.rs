//! Reads the database and the write-ahead log of a data directory in an archive, and compares them as etcd does at its start.

use std::cmp::Reverse;

use super::archive::ArchiveFile;
use super::bolt::Database;
use super::content;
use super::damage::Damage;
use super::manifest::BackupContent;
use super::source::{ReadAt, SourcePart};
use super::wal::{self, Demand, Position, ReplayedLog, SegmentName, Snap, SnapName, Unapplied, V2OnDisk};
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::cluster::version::Version;

/// The path of the database in a data directory.
pub const DATABASE: &str = "member/snap/db";

/// The number of bytes of the log that are read at a time.
const CHUNK_SIZE: usize = 1 << 20;
/// The largest raft snapshot that is accepted, in bytes.
const MAX_SNAP: u64 = 512 << 20;

/// The content of a data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataDir {
    /// `None`: it has no database, because it is from etcd 2.
    pub content: Option<BackupContent>,
    pub member: Option<Id>,
    pub cluster: Option<Id>,
    /// The last entry of the log, or the raft snapshot that took its place.
    pub log_end: Option<Position>,
    /// It may have v2 keys, users or roles.
    pub v2_data: bool,
    /// Requests of the log that the database has not applied.
    pub unapplied: Unapplied,
}

/// Reads the data directory whose paths begin with `prefix`. Damage names the file and the position in it.
pub fn read_archived_data_dir<S: ReadAt + ?Sized>(
    source: &S,
    entries: &[ArchiveFile],
    prefix: &str,
) -> Result<DataDir, Damage> {
    let reader = DataDirReader { source, entries, prefix };
    let mut snap = reader.read_newest_snap()?;
    let content = reader.read_database()?;
    let applied = content.as_ref().map_or(0, |content| content.applied_index);

    let has_usable_file =
        snap.as_ref().is_some_and(|snap| reader.select_segments(WalStart::AfterSnapshot(snap.at.index)).is_ok());
    let log = if !has_usable_file && content.as_ref().is_some_and(has_snapshot_in_wal) {
        let mut log = reader.read_wal(WalStart::FirstSegment, applied)?;
        snap = Snap::take_from_log(&mut log);
        log
    } else {
        reader.read_wal(WalStart::AfterSnapshot(snap.as_ref().map_or(0, |snap| snap.at.index)), applied)?
    };
    let snapshot_index = snap.as_ref().map_or(0, |snap| snap.at.index);
    reader.select_segments(WalStart::AfterSnapshot(snapshot_index))?;

    // Entries between the database and the raft snapshot, which the log may no longer have.
    let behind_snapshot = match (&snap, &content) {
        (Some(snap), Some(_)) if applied > 0 => snap.at.index.saturating_sub(applied),
        _ => 0,
    };
    if let Some(snap) = snap.as_ref().filter(|_| behind_snapshot > 0)
        && !entries.iter().any(|entry| entry.path.ends_with(".snap.db"))
    {
        return Err(Damage::file(format!(
            "{prefix}{DATABASE}: it ends at entry {applied}, before the raft snapshot at {}",
            snap.at.index
        )));
    }

    let (member, cluster) = log.identity.unzip();
    let unapplied = log.unapplied;
    Ok(DataDir {
        content,
        member: member.map(Id),
        cluster: cluster.map(Id),
        log_end: log.last.filter(|last| last.index >= snapshot_index).or(snap.as_ref().map(|snap| snap.at)),
        v2_data: !V2OnDisk::new(snap.as_ref().map(|snap| &snap.v2), &log.v2_changes).names.is_empty(),
        unapplied: Unapplied { committed: unapplied.committed + behind_snapshot, ..unapplied },
    })
}

/// Whether the version that wrote this database ignores `*.snap` files.
fn has_snapshot_in_wal(content: &BackupContent) -> bool {
    let written_by = content.storage_version.as_ref().or(content.cluster_version.as_ref());
    written_by.and_then(|text| text.parse::<Version>().ok()).is_some_and(|version| !version.needs_snap_files())
}

/// Where etcd begins to read the WAL.
#[derive(Clone, Copy)]
enum WalStart {
    /// The index of the raft snapshot, or 0 without one.
    AfterSnapshot(u64),
    /// The WAL itself records the position of the raft snapshot.
    FirstSegment,
}

struct DataDirReader<'a, S: ?Sized> {
    source: &'a S,
    entries: &'a [ArchiveFile],
    prefix: &'a str,
}

impl<'a, S: ReadAt + ?Sized> DataDirReader<'a, S> {
    /// The files of a directory, by name.
    fn list_dir(&self, name: &str) -> impl Iterator<Item = (&'a str, &'a ArchiveFile)> {
        let start = format!("{}{name}/", self.prefix);
        let entries: &'a [ArchiveFile] = self.entries;
        entries.iter().filter_map(move |entry| Some((entry.path.strip_prefix(start.as_str())?, entry)))
    }

    fn open_file(&self, entry: &ArchiveFile) -> SourcePart<&'a S> {
        SourcePart::of(self.source, entry.offset, entry.size)
    }

    /// The newest valid raft snapshot. Like etcd, this skips one that was not completely written when the power failed.
    fn read_newest_snap(&self) -> Result<Option<Snap>, Damage> {
        let named =
            self.list_dir("member/snap").filter_map(|(name, entry)| Some((name.parse::<SnapName>().ok()?, entry)));
        let mut named: Vec<_> = named.collect();
        named.stable_sort_by_key(|(name, _)| Reverse(*name));
        for (_, entry) in named {
            let size = usize::try_from(entry.size).ok().filter(|_| entry.size <= MAX_SNAP);
            let too_long = || Damage::file(format!("{}: longer than any raft snapshot", entry.path));
            let mut bytes = vec![0; size.ok_or_else(too_long)?];
            self.open_file(entry).read_at(0, &mut bytes)?;
            if let Ok(snap) = wal::read_snap(&bytes) {
                return Ok(Some(snap));
            }
        }
        Ok(None)
    }

    fn list_segments(&self) -> Vec<(SegmentName, &'a ArchiveFile)> {
        self.list_dir("member/wal").filter_map(|(name, entry)| Some((name.parse().ok()?, entry))).collect()
    }

    /// The segments that etcd reads at its start.
    fn select_segments(&self, start: WalStart) -> Result<Vec<SegmentName>, Damage> {
        let mut names = self.list_segments().into_iter().map(|(name, _)| name).collect();
        let selected = match start {
            WalStart::AfterSnapshot(index) => wal::retain_needed_segments(&mut names, index),
            WalStart::FirstSegment => wal::retain_segments_without_snap(&mut names),
        };
        selected.map_err(|reason| Damage::file(format!("{}member/wal: {reason}", self.prefix)))?;
        Ok(names)
    }

    /// Reads the log from where etcd would start, and counts the requests to the store after `applied`.
    fn read_wal(&self, start: WalStart, applied: u64) -> Result<ReplayedLog, Damage> {
        let segments = self.list_segments();
        let names = self.select_segments(start)?;
        let covered = match start {
            WalStart::AfterSnapshot(index) => index,
            WalStart::FirstSegment => 0,
        };

        let mut reader = wal::SegmentReader::new(covered, applied);
        for (number, name) in names.iter().enumerate() {
            let Some((_, entry)) = segments.iter().find(|(other, _)| other == name) else {
                continue;
            };
            reader.open(*name, entry.size, number + 1 == names.len());
            self.feed_segment(&mut reader, entry)?;
        }
        Ok(reader.finish())
    }

    fn feed_segment(&self, reader: &mut wal::SegmentReader, entry: &ArchiveFile) -> Result<(), Damage> {
        let broken = |error: wal::CorruptWal| Damage::file(format!("{}member/wal/{error}", self.prefix));
        let part = self.open_file(entry);
        let mut buffer = vec![0; CHUNK_SIZE];
        let mut done = 0;
        while done < entry.size {
            let length = usize::try_from(entry.size - done).unwrap_or(CHUNK_SIZE).min(CHUNK_SIZE);
            part.read_at(done, &mut buffer[..length])?;
            if reader.feed(&buffer[..length]).map_err(broken)? == Demand::Ended {
                return Ok(());
            }
            done += length as u64;
        }
        reader.close().map_err(broken)
    }

    fn read_database(&self) -> Result<Option<BackupContent>, Damage> {
        let path = format!("{}{DATABASE}", self.prefix);
        let Some(entry) = self.entries.iter().find(|entry| entry.path == path) else {
            return Ok(None);
        };
        let part = self.open_file(entry);
        let required = if self.prefix == V2_DIR { content::V2_BACKUP_BUCKETS } else { content::REQUIRED_BUCKETS };
        let read = Database::open(&part).and_then(|database| content::read_content(&database, required));
        read.map(Some).map_err(|damage| damage.in_file(&path))
    }
}

/// The directory with the output of `etcdctl backup` in an archive.
pub const V2_DIR: &str = "v2/";

/// The prefix of the data in an archive: that of the member's own data directory, or else [`V2_DIR`].
pub fn find_root(entries: &[ArchiveFile]) -> &'static str {
    if entries.iter().any(|entry| entry.path.starts_with("member/")) { "" } else { V2_DIR }
}

/// The database of the data in an archive.
pub fn find_database(entries: &[ArchiveFile]) -> Option<&ArchiveFile> {
    let root = find_root(entries);
    entries.iter().find(|entry| entry.path.strip_prefix(root) == Some(DATABASE))
}
