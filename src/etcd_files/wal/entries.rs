//! Reads the entries of a log that may be damaged. After a broken record, reading continues with the next segment.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;

use super::super::crc;
use super::super::proto::numbers;
use super::super::source::ReadAt;
use super::message::{ENTRY_CONF_CHANGE, HardState, LogEntry, LogRecord, MemberChange, frame_size, kind};
use super::reader::{has_other_length, is_torn};

/// Bytes that hold a frame's length.
const HEAD: usize = 8;
/// The largest record that is accepted, in bytes.
const MAX_RECORD: u64 = 256 << 20;
/// The number of bytes that are read at a time to find the end of a log.
const STRIDE: usize = 1 << 20;
/// etcd starts a new segment after 64 MB. Only a damaged file system or another file has one above this size.
const MAX_SEGMENT: u64 = 1 << 30;

/// Refuses a WAL segment that etcd cannot have written, before it is copied or searched to its end.
pub fn check_segment_size(name: impl Display, size: u64) -> io::Result<()> {
    if size <= MAX_SEGMENT {
        return Ok(());
    }
    let reason = format!(
        "the WAL segment {name} is larger than {} GiB, although etcd's have 64 MB. Move it away, or use a truncated copy",
        MAX_SEGMENT >> 30
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, reason))
}

/// The position of an entry's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Spot {
    segment: usize,
    offset: u64,
    length: usize,
    term: u64,
}

/// The entries of a log. If an index was written several times, the last entry is used.
pub struct Entries<'a, S> {
    segments: Vec<&'a S>,
    found: BTreeMap<u64, Spot>,
    /// Member and cluster.
    pub identity: Option<(u64, u64)>,
    /// The last index that the log marks as committed.
    pub committed: u64,
    /// Term and index of the last entry.
    pub last: (u64, u64),
    /// The last segment was read up to its end. What a crash has left of a record there does not count.
    pub complete: bool,
    /// The proposed changes of membership.
    pub changes: Vec<MemberChange>,
    /// A raft snapshot came before the first request. `None`: there was neither.
    began_with_snapshot: Option<bool>,
}

impl<'a, S: ReadAt> Entries<'a, S> {
    /// Reads segments in their order.
    pub fn read(segments: Vec<&'a S>) -> Self {
        let mut entries = Self {
            found: BTreeMap::new(),
            identity: None,
            committed: 0,
            last: (0, 0),
            complete: segments.is_empty(),
            changes: Vec::new(),
            began_with_snapshot: None,
            segments,
        };
        for number in 0..entries.segments.len() {
            // Each segment begins with its own checksum, so that it can be read even if the one before it is damaged.
            entries.complete = entries.segment(number).is_some();
        }
        entries
    }

    /// `None`: the segment is damaged.
    fn segment(&mut self, number: usize) -> Option<()> {
        let source = self.segments[number];
        let mut at = 0;
        let mut sum = 0;
        while let Some((length, next)) = frame(source, at) {
            let offset = at + HEAD as u64;
            let bytes = part(source, offset, length)?;
            let is_right =
                |record: &LogRecord<'_>| record.kind == kind::CRC || crc::append(sum, record.data) == record.crc;
            let Some(record) = LogRecord::read(&bytes).filter(is_right) else {
                let is_torn = is_torn(&bytes, offset) && !has_other_length(&bytes, offset, length as u64);
                return (is_torn && is_blank(source, next)).then_some(());
            };
            at = next;
            sum = record.crc;
            self.take(&record, Spot { segment: number, offset, length, term: 0 })?;
        }
        is_blank(source, at).then_some(())
    }

    /// `None`: the record cannot be read.
    fn take(&mut self, record: &LogRecord<'_>, spot: Spot) -> Option<()> {
        match record.kind {
            kind::METADATA => {
                let [member, cluster] = numbers(record.data)?;
                self.identity = Some((member, cluster));
            }
            kind::STATE => self.committed = HardState::read(record.data)?.commit,
            kind::ENTRY => {
                let entry = LogEntry::read(record.data)?;
                self.changes.retain(|change| change.index < entry.index);
                if entry.kind == ENTRY_CONF_CHANGE {
                    self.changes.extend(MemberChange::read(entry.index, entry.data));
                } else {
                    self.began_with_snapshot = self.began_with_snapshot.or(Some(false));
                }
                // An entry replaces an earlier one with its index, and all after it.
                drop(self.found.split_off(&entry.index));
                self.found.insert(entry.index, Spot { term: entry.term, ..spot });
                self.last = (entry.term, entry.index);
            }
            kind::SNAPSHOT => {
                let [index, term] = numbers(record.data)?;
                self.snapshot(index, term);
            }
            _ => {}
        }
        Some(())
    }

    /// Each log begins with a record of the snapshot 0, which does not exist.
    fn snapshot(&mut self, index: u64, term: u64) {
        if index == 0 {
            return;
        }
        self.began_with_snapshot = self.began_with_snapshot.or(Some(true));
        // A member writes snapshots of its own entries. One with another term came from the leader, and replaces entries that were never committed.
        if self.found.get(&index).is_some_and(|spot| spot.term != term) {
            self.found.clear();
            self.last = (0, 0);
        }
    }

    /// Whether the log has every request since the cluster was created without any key. The log of a restored member also begins with entry 1, but
    /// its database was full before. The restore writes a snapshot right after the members.
    pub fn has_whole_history(&self) -> bool {
        self.began_with_snapshot == Some(false) && self.begins() == Some(1)
    }

    /// The first index after which no entry is missing. `None`: there are no entries.
    pub fn begins(&self) -> Option<u64> {
        let mut indices = self.found.keys().rev().copied();
        let mut first = indices.next()?;
        for index in indices {
            if index + 1 != first {
                break;
            }
            first = index;
        }
        Some(first)
    }

    pub fn term_of(&self, index: u64) -> Option<u64> {
        self.found.get(&index).map(|spot| spot.term)
    }

    /// Passes on all requests from the index `from` on, each with its index.
    pub fn each(&self, from: u64, mut take: impl FnMut(u64, &[u8])) {
        for (index, spot) in self.found.range(from..) {
            let bytes = part(self.segments[spot.segment], spot.offset, spot.length);
            let record = bytes.as_deref().and_then(LogRecord::read);
            let entry = record.and_then(|record| LogEntry::read(record.data));
            if let Some(entry) = entry.filter(|entry| entry.kind != ENTRY_CONF_CHANGE && !entry.data.is_empty()) {
                take(*index, entry.data);
            }
        }
    }
}

/// The length of the record in the frame at `at`, and the start of the next frame.
fn frame<S: ReadAt>(source: &S, at: u64) -> Option<(usize, u64)> {
    let mut head = [0; HEAD];
    source.read_at(at, &mut head).ok()?;
    let (length, padding) = frame_size(head);
    let next = at + HEAD as u64 + length + padding;
    let fits = length > 0 && length <= MAX_RECORD && next <= source.size();
    fits.then_some((usize::try_from(length).ok()?, next))
}

/// Whether there are only zeros from here on. etcd writes them in advance.
fn is_blank<S: ReadAt>(source: &S, mut at: u64) -> bool {
    let mut buffer = vec![0; STRIDE];
    while at < source.size() {
        let length = usize::try_from(source.size() - at).unwrap_or(STRIDE).min(STRIDE);
        let read = source.read_at(at, &mut buffer[..length]);
        if read.is_err() || buffer[..length].iter().any(|byte| *byte != 0) {
            return false;
        }
        at += length as u64;
    }
    true
}

fn part<S: ReadAt>(source: &S, offset: u64, length: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; length];
    source.read_at(offset, &mut bytes).ok()?;
    Some(bytes)
}
