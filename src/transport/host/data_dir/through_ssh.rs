//! Reads a data directory in parts through ssh, if our reader cannot run on the host: a few pages of the database, and the WAL.

use super::HostCall;
use crate::etcd_files::Damage;
use crate::etcd_files::judge::DataDirReport;
use crate::etcd_files::ranges::PartialFile;
use crate::etcd_files::summary::{self, ReadingDepth, Summary};
use crate::etcd_files::wal::{self, Demand, SegmentName};
use crate::op::CallError;
use crate::op::data_dir::{CheckedFiles, MemberDir};
use crate::op::host::FilePart;

/// This is nearly all of a small database.
const FIRST_DATABASE_READ: u64 = 64 << 10;
const LATER_DATABASE_READ: u64 = 16 << 10;
/// A tree that needs more is damaged.
const MAX_DATABASE_BYTES: u64 = 16 << 20;
/// A database that is in use may change during a read.
const LIVE_READ_ATTEMPTS: usize = 6;

/// Most WALs of small clusters end within this.
const FIRST_SEGMENT_READ: u64 = 256 << 10;
const LATER_SEGMENT_READ: u64 = 4 << 20;
/// Of a larger WAL, only the last two segments are read.
pub(super) const MAX_WAL_BYTES: u64 = 512 << 20;

impl HostCall<'_> {
    pub(super) async fn check_through_ssh(
        &self,
        dir: &MemberDir,
        names: &[SegmentName],
        max_wal_bytes: u64,
    ) -> Result<CheckedFiles, CallError> {
        let mut found = DataDirReport::default();
        if let Some(size) = dir.listing.database {
            match self.read_database(dir, size).await? {
                Ok(summary) => found.database = Some(summary),
                Err(reason) => found.database_damage = Some(reason),
            }
        }
        let applied = found.database.as_ref().map_or(0, |summary| summary.applied_index);

        let sizes = &dir.listing.segments;
        let total: u64 = names.iter().filter_map(|name| sizes.get(name)).sum();
        let is_too_large = total > max_wal_bytes;
        // A new segment has no entries yet, so the last entry may be in the one before it.
        let names = if is_too_large { &names[names.len().saturating_sub(2)..] } else { names };

        let mut reader = wal::SegmentReader::new(dir.snapshot_index(), applied);
        for (position, name) in names.iter().enumerate() {
            let size = sizes.get(name).copied().unwrap_or_default();
            reader.open(*name, size, position + 1 == names.len());
            let path = format!("{}/{name}", dir.paths.wal);
            if let Err(broken) = self.read_segment(&mut reader, &path, size).await? {
                found.log_damage = Some(broken.to_string());
                found.damaged_segment = Some(name.to_string());
                break;
            }
        }
        found.log = reader.finish();
        if !is_too_large {
            return Ok(CheckedFiles { judged: found, skipped_note: None });
        }

        // Each skipped entry that the database lacks may be a write.
        if found.database.is_some() {
            found.log.unapplied.committed += names[0].index.saturating_sub(applied + 1);
        }
        let note = format!(
            "the WAL has {} MiB, so only its last two segments were checked for corruption and v2 keys",
            total >> 20
        );
        Ok(CheckedFiles { judged: found, skipped_note: Some(note) })
    }

    async fn read_segment(
        &self,
        reader: &mut wal::SegmentReader,
        path: &str,
        size: u64,
    ) -> Result<Result<(), wal::CorruptWal>, CallError> {
        let mut offset = 0;
        let mut length = FIRST_SEGMENT_READ;
        while offset < size {
            let bytes = self.read_range(path, offset, length.min(size - offset)).await?.bytes;
            if bytes.is_empty() {
                break;
            }
            offset += bytes.len() as u64;
            length = LATER_SEGMENT_READ;
            match reader.feed(&bytes) {
                Ok(Demand::More) => self.watch.bytes(offset, Some(size)),
                Ok(Demand::Ended) => return Ok(Ok(())),
                Err(broken) => return Ok(Err(broken)),
            }
        }
        Ok(reader.close())
    }

    async fn read_database(&self, dir: &MemberDir, size: u64) -> Result<Result<Summary, String>, CallError> {
        let path = dir.paths.database();
        let read = |pages: &PartialFile| summary::read_summary(pages, ReadingDepth::Few);
        let mut found = self.read_pages(&path, size, read).await?;
        for _ in 1..LIVE_READ_ATTEMPTS {
            if found.is_ok() || !dir.is_live {
                break;
            }
            found = self.read_pages(&path, size, read).await?;
        }
        Ok(found)
    }

    /// Fetches pages of a database until `read` has all that it needs. An unknown size is given as 0.
    pub(in super::super) async fn read_pages<T>(
        &self,
        path: &str,
        size: u64,
        read: impl Fn(&PartialFile) -> Result<T, Damage>,
    ) -> Result<Result<T, String>, CallError> {
        let mut ranges = PartialFile::of(size);
        let mut offset = 0;
        let mut length = FIRST_DATABASE_READ;
        loop {
            let FilePart { bytes, size } = self.read_range(path, offset, length).await?;
            if bytes.is_empty() {
                return Ok(Err("it ends before its pages do".to_owned()));
            }
            ranges.add(offset, bytes, size);

            let found = read(&ranges);
            let Some((wanted, least)) = ranges.take_missing_range() else {
                return Ok(found.map_err(|damage| damage.to_string()));
            };
            if ranges.fetched_bytes() > MAX_DATABASE_BYTES {
                return Ok(Err("its tree refers to more pages than it should".to_owned()));
            }
            offset = wanted;
            length = least.max(LATER_DATABASE_READ);
        }
    }
}
