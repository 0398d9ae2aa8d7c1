//! Reads a data directory in parts through ssh, if our reader cannot run on the host: a few pages of the database, and the log.

use super::{HostCall, MemberDir};
use crate::etcd_files::Damage;
use crate::etcd_files::judge::Judged;
use crate::etcd_files::ranges::Ranges;
use crate::etcd_files::summary::{self, ReadingDepth, Summary};
use crate::etcd_files::wal::{self, Demand, SegmentName};
use crate::op::CallError;

/// The bytes of the database that are read first: of a small one nearly all.
const FIRST: u64 = 64 << 10;
/// The bytes of each further part of it.
const PAGES: u64 = 16 << 10;
/// The most that is read of it, in bytes: a tree that needs more is damaged.
const MOST: u64 = 16 << 20;
/// The number of attempts to read a database in use, which may change in the meantime.
const TRIES: usize = 6;

/// The bytes of a segment that are requested first: most logs of small clusters end within them.
const FIRST_PIECE: u64 = 256 << 10;
/// The bytes of each further part.
const PIECE: u64 = 4 << 20;
/// If more than this would have to be read of the log, in bytes, only its last two segments are read.
pub(super) const LONGEST_LOG: u64 = 512 << 20;

impl HostCall<'_> {
    /// The result, and a note on parts that were not read.
    pub(super) async fn through_ssh(
        &self,
        dir: &MemberDir<'_>,
        names: &[SegmentName],
        max_wal_bytes: u64,
    ) -> Result<(Judged, Option<String>), CallError> {
        let mut found = Judged::default();
        if let Some(size) = dir.listing.database {
            match self.database(&format!("{}/snap/db", dir.member), size, dir.live).await? {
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
        for (place, name) in names.iter().enumerate() {
            let size = sizes.get(name).copied().unwrap_or_default();
            reader.open(*name, size, place + 1 == names.len());
            let path = format!("{}/{name}", dir.log);
            if let Err(broken) = self.segment(&mut reader, &path, size).await? {
                found.log_damage = Some(broken.to_string());
                found.damaged_segment = Some(name.to_string());
                break;
            }
        }
        found.log = reader.finish();
        if !is_too_large {
            return Ok((found, None));
        }

        // Each skipped entry that the database lacks may be a write.
        if found.database.is_some() {
            found.log.unapplied.committed += names[0].index.saturating_sub(applied + 1);
        }
        let note = format!(
            "the WAL has {} MiB, so only its last two segments were checked for corruption and v2 keys",
            total >> 20
        );
        Ok((found, Some(note)))
    }

    async fn segment(
        &self,
        reader: &mut wal::SegmentReader,
        path: &str,
        size: u64,
    ) -> Result<Result<(), wal::Broken>, CallError> {
        let mut offset = 0;
        let mut piece = FIRST_PIECE;
        while offset < size {
            let (bytes, _) = self.read_range(path, offset, piece.min(size - offset)).await?;
            if bytes.is_empty() {
                break;
            }
            offset += bytes.len() as u64;
            piece = PIECE;
            match reader.feed(&bytes) {
                Ok(Demand::More) => self.watch.bytes(offset, Some(size)),
                Ok(Demand::Ended) => return Ok(Ok(())),
                Err(broken) => return Ok(Err(broken)),
            }
        }
        Ok(reader.close())
    }

    async fn database(&self, path: &str, size: u64, live: bool) -> Result<Result<Summary, String>, CallError> {
        let read = |pages: &Ranges| summary::read(pages, ReadingDepth::Few);
        let mut found = self.pages(path, size, read).await?;
        for _ in 1..TRIES {
            if found.is_ok() || !live {
                break;
            }
            found = self.pages(path, size, read).await?;
        }
        Ok(found)
    }

    /// Fetches pages of a database until `read` has all that it needs. `size`: that of the file, or 0 if it is unknown.
    pub(in super::super) async fn pages<T>(
        &self,
        path: &str,
        size: u64,
        read: impl Fn(&Ranges) -> Result<T, Damage>,
    ) -> Result<Result<T, String>, CallError> {
        let mut ranges = Ranges::of(size);
        let mut offset = 0;
        let mut length = FIRST;
        loop {
            let (bytes, size) = self.read_range(path, offset, length).await?;
            if bytes.is_empty() {
                return Ok(Err("it ends before its pages do".to_owned()));
            }
            ranges.add(offset, bytes, size);

            let found = read(&ranges);
            let Some((wanted, least)) = ranges.wanted() else {
                return Ok(found.map_err(|damage| damage.to_string()));
            };
            if ranges.held() > MOST {
                return Ok(Err("its tree refers to more pages than it should".to_owned()));
            }
            offset = wanted;
            length = least.max(PAGES);
        }
    }
}
