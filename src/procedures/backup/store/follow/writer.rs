//! Collects whole revisions, and writes them as change files.
//!
//! Merging must work without the private key. The content of the small files therefore stays in memory, and is written
//! again as part of a larger file.

use std::collections::HashSet;
use std::io::Write;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::bases::Bases;
use super::tail::RecentRevisions;
use super::{Interruption, Shared};
use crate::backup_list::chain::ChangeFile;
use crate::backup_list::follower::Position;
use crate::base::clock;
use crate::base::encryption::{Recipients, encrypt};
use crate::etcd_files::changes::{Change, HEADER, Lease};
use crate::op::CallError;
use crate::procedures::backup::store::refused;
use crate::transport::lock;

/// A write waits this long for others to share its file, and up to `MAX_DELAY` for the TTL of its lease.
const USUAL_DELAY: Duration = Duration::from_millis(600);
const MAX_DELAY: Duration = Duration::from_millis(1000);
/// The files of this time are merged, and then uploaded.
const UPLOAD_PERIOD: Duration = Duration::from_secs(30);
/// A file is final once its content has this many bytes, or this age.
const FINAL_SIZE: usize = 8 << 20;
const FINAL_PERIOD: Duration = Duration::from_hours(1);
const COMPRESSION_LEVEL: i32 = 1;

/// The part of the content from one revision on.
#[derive(Clone, Copy)]
struct Part {
    offset: usize,
    first: u64,
    since: Instant,
}

pub(super) struct ChainWriter<'a> {
    shared: &'a Shared,
    recipients: Option<&'a Recipients>,
    pub(super) bases: Bases<'a>,
    /// What is on disk.
    pub(super) stored: Position,
    /// The last revision that has arrived.
    pub(super) received: u64,
    last_write: Timestamp,
    pub(super) recent: RecentRevisions,
    /// The changes since the last final file.
    content: Vec<u8>,
    /// How much of `content` is in files.
    written_bytes: usize,
    /// The leases that `content` uses.
    leases: HashSet<u64>,
    /// What is in no final file, what was not merged for an upload, and what is in no file at all.
    unfinished: Option<Part>,
    unmerged: Option<Part>,
    unwritten: Option<Part>,
    /// The revisions of the file that was written last.
    last_file: Option<RangeInclusive<u64>>,
}

impl<'a> ChainWriter<'a> {
    pub(super) fn new(
        shared: &'a Shared,
        recipients: Option<&'a Recipients>,
        bases: Bases<'a>,
        stored: Position,
    ) -> Self {
        Self {
            shared,
            recipients,
            bases,
            received: stored.revision,
            stored,
            last_write: Timestamp::UNIX_EPOCH,
            recent: RecentRevisions::default(),
            content: Vec::new(),
            written_bytes: 0,
            leases: HashSet::new(),
            unfinished: None,
            unmerged: None,
            unwritten: None,
            last_file: None,
        }
    }

    /// Takes the next revision of the watch. Returns the leases whose TTL should be stored.
    pub(super) fn add(&mut self, mut change: Change) -> Result<Vec<u64>, Interruption> {
        // The watch of a new chain begins with the last revisions before it.
        if change.revision <= self.received {
            self.recent.push(&change);
            if self.unwritten.is_none() {
                self.stored.tail = self.recent.to_tail();
            }
            return Ok(Vec::new());
        }
        if change.revision != self.received + 1 {
            return Err(Interruption::Gap(format!(
                "the revision jumped from {} to {}",
                self.received, change.revision
            )));
        }

        // A clock that is set back must not reorder the times.
        change.arrival = clock::now().max(self.last_write).as_millisecond();
        self.last_write = change.time();
        self.received = change.revision;
        self.recent.push(&change);

        let part = Part { offset: self.written_bytes, first: change.revision, since: Instant::now() };
        self.unfinished.get_or_insert(part);
        self.unmerged.get_or_insert(part);
        self.unwritten.get_or_insert(part);
        change.append_to(&mut self.content);

        Ok(change.lease_ids().filter(|id| self.leases.insert(*id)).collect())
    }

    /// A lease that comes too late for its revision's file is stored with the next file.
    pub(super) fn add_lease(&mut self, lease: Lease) {
        Change { lease: Some(lease), ..Change::default() }.append_to(&mut self.content);
    }

    pub(super) fn is_full(&self) -> bool {
        self.content.len() >= FINAL_SIZE
    }

    /// Writes the file that is due, if any is. `awaits_leases`: a TTL has been requested.
    pub(super) fn write_due(&mut self, awaits_leases: bool) -> Result<(), CallError> {
        let is_due = |part: Option<Part>, period: Duration| part.is_some_and(|part| part.since.elapsed() >= period);

        if self.is_full() || is_due(self.unfinished, FINAL_PERIOD) {
            self.write_final()
        } else if is_due(self.unmerged, UPLOAD_PERIOD) {
            self.merge(self.unmerged)
        } else if is_due(self.unwritten, if awaits_leases { MAX_DELAY } else { USUAL_DELAY }) {
            self.write(self.unwritten)
        } else {
            Ok(())
        }
    }

    /// Writes everything since the last final file as one file.
    pub(super) fn write_final(&mut self) -> Result<(), CallError> {
        if self.unfinished.is_none() {
            return Ok(());
        }

        self.merge(self.unfinished)?;
        self.unfinished = None;
        self.content.drain(..std::mem::take(&mut self.written_bytes));
        self.content.shrink_to(2 * FINAL_SIZE);
        self.leases.clear();
        Ok(())
    }

    /// The parts are deleted only at the next merge. A listing that runs meanwhile could miss both them and the new file.
    fn merge(&mut self, part: Option<Part>) -> Result<(), CallError> {
        self.bases.tidy(self.stored.revision);
        self.write(part)?;
        self.unmerged = None;
        self.shared.has_merged.notify_one();
        Ok(())
    }

    fn write(&mut self, part: Option<Part>) -> Result<(), CallError> {
        let Some(Part { offset, first, .. }) = part else { return Ok(()) };
        let revisions = first..=self.received;
        if self.last_file.as_ref() == Some(&revisions) {
            return Ok(());
        }

        let stored = self.pack(&self.content[offset..]).map_err(|error| refused("store the changes", error))?;
        let file = ChangeFile::new(revisions.clone(), self.last_write, &stored, self.recipients.is_some());
        self.bases.write(&file, &stored)?;

        self.last_file = Some(revisions);
        self.written_bytes = self.content.len();
        self.unwritten = None;
        self.stored.revision = self.received;
        self.stored.tail = self.recent.to_tail();
        self.save_position();
        Ok(())
    }

    fn pack(&self, content: &[u8]) -> std::io::Result<Vec<u8>> {
        let mut encoder = zstd::Encoder::new(Vec::new(), COMPRESSION_LEVEL)?;
        encoder.write_all(HEADER)?;
        encoder.write_all(content)?;
        let compressed = encoder.finish()?;

        match self.recipients {
            Some(recipients) => encrypt(&mut compressed.as_slice(), Vec::new(), recipients),
            None => Ok(compressed),
        }
    }

    /// Until this chain has a base, the record keeps describing the previous chain.
    pub(super) fn save_position(&self) {
        if self.bases.newest().is_some() {
            let mut record = lock(&self.shared.record);
            record.bases = self.bases.list_names();
            record.position.clone_from(&self.stored);
        }
        self.shared.save_record();
    }
}
