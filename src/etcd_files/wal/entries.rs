//! Reads the entries of a log that may be damaged. After a broken record, reading continues with the next segment.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;

use super::super::crc;
use super::super::proto::read_numbers;
use super::super::source::ReadAt;
use super::message::{ENTRY_CONF_CHANGE, FrameSize, HardState, LogEntry, LogRecord, MemberChange, kind};
use super::reader::{contradicts_frame_length, has_unwritten_sector};

const FRAME_HEADER_SIZE: usize = 8;
/// The largest record that is accepted, in bytes.
const MAX_RECORD: u64 = 256 << 20;
/// The number of bytes that are read at a time to find the end of a log.
const CHUNK_SIZE: usize = 1 << 20;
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RecordLocation {
    segment: usize,
    offset: u64,
    length: usize,
    term: u64,
}

struct CorruptSegment;

/// The entries of a log. If an index was written several times, the last entry is used.
pub struct Entries<'a, S> {
    segments: Vec<&'a S>,
    locations: BTreeMap<u64, RecordLocation>,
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
            locations: BTreeMap::new(),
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
            entries.complete = entries.scan_segment(number).is_ok();
        }
        entries
    }

    fn scan_segment(&mut self, number: usize) -> Result<(), CorruptSegment> {
        let source = self.segments[number];
        let mut frame_start = 0;
        let mut checksum = 0;
        while let Some(Frame { offset, length, end }) = read_frame(source, frame_start) {
            let bytes = read_range(source, offset, length).ok_or(CorruptSegment)?;
            let has_valid_crc =
                |record: &LogRecord<'_>| record.kind == kind::CRC || crc::append(checksum, record.data) == record.crc;
            let Some(record) = LogRecord::decode(&bytes).filter(has_valid_crc) else {
                let is_torn =
                    has_unwritten_sector(&bytes, offset) && !contradicts_frame_length(&bytes, offset, length as u64);
                return if is_torn && has_only_zeros_from(source, end) { Ok(()) } else { Err(CorruptSegment) };
            };

            frame_start = end;
            checksum = record.crc;
            self.add_record(&record, RecordLocation { segment: number, offset, length, term: 0 })?;
        }
        if has_only_zeros_from(source, frame_start) { Ok(()) } else { Err(CorruptSegment) }
    }

    fn add_record(&mut self, record: &LogRecord<'_>, location: RecordLocation) -> Result<(), CorruptSegment> {
        match record.kind {
            kind::METADATA => {
                let [member, cluster] = read_numbers(record.data).ok_or(CorruptSegment)?;
                self.identity = Some((member, cluster));
            }
            kind::STATE => self.committed = HardState::decode(record.data).ok_or(CorruptSegment)?.commit,
            kind::ENTRY => {
                let entry = LogEntry::decode(record.data).ok_or(CorruptSegment)?;
                self.changes.retain(|change| change.index < entry.index);
                if entry.kind == ENTRY_CONF_CHANGE {
                    self.changes.extend(MemberChange::decode(entry.index, entry.data));
                } else {
                    self.began_with_snapshot = self.began_with_snapshot.or(Some(false));
                }
                // An entry replaces an earlier one with its index, and all after it.
                drop(self.locations.split_off(&entry.index));
                self.locations.insert(entry.index, RecordLocation { term: entry.term, ..location });
                self.last = (entry.term, entry.index);
            }
            kind::SNAPSHOT => {
                let [index, term] = read_numbers(record.data).ok_or(CorruptSegment)?;
                self.add_snapshot(index, term);
            }
            _ => {}
        }
        Ok(())
    }

    /// Each log begins with a record of the snapshot 0, which does not exist.
    fn add_snapshot(&mut self, index: u64, term: u64) {
        if index == 0 {
            return;
        }
        self.began_with_snapshot = self.began_with_snapshot.or(Some(true));
        // A member writes snapshots of its own entries. One with another term came from the leader, and replaces entries that were never committed.
        if self.locations.get(&index).is_some_and(|location| location.term != term) {
            self.locations.clear();
            self.last = (0, 0);
        }
    }

    /// Whether the log has every request since the cluster was created without any key. The log of a restored member also begins with entry 1, but
    /// its database was full before. The restore writes a snapshot right after the members.
    pub fn has_full_history(&self) -> bool {
        self.began_with_snapshot == Some(false) && self.find_first_contiguous_index() == Some(1)
    }

    /// The first index after which no entry is missing. `None`: there are no entries.
    pub fn find_first_contiguous_index(&self) -> Option<u64> {
        let mut indices = self.locations.keys().rev().copied();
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
        self.locations.get(&index).map(|location| location.term)
    }

    /// Visits all requests from the index `from` on, each with its index.
    pub fn for_each_request(&self, from: u64, mut visit: impl FnMut(u64, &[u8])) {
        for (index, location) in self.locations.range(from..) {
            let bytes = read_range(self.segments[location.segment], location.offset, location.length);
            let record = bytes.as_deref().and_then(LogRecord::decode);
            let entry = record.and_then(|record| LogEntry::decode(record.data));
            if let Some(entry) = entry.filter(|entry| entry.kind != ENTRY_CONF_CHANGE && !entry.data.is_empty()) {
                visit(*index, entry.data);
            }
        }
    }
}

struct Frame {
    /// The position and the length of its record.
    offset: u64,
    length: usize,
    /// The start of the next frame.
    end: u64,
}

fn read_frame<S: ReadAt>(source: &S, start: u64) -> Option<Frame> {
    let mut header = [0; FRAME_HEADER_SIZE];
    source.read_at(start, &mut header).ok()?;

    let FrameSize { length, padding } = FrameSize::decode(header);
    let offset = start + FRAME_HEADER_SIZE as u64;
    let end = offset + length + padding;
    if length == 0 || length > MAX_RECORD || end > source.size() {
        return None;
    }
    Some(Frame { offset, length: usize::try_from(length).ok()?, end })
}

/// etcd preallocates a segment with zeros.
fn has_only_zeros_from<S: ReadAt>(source: &S, mut at: u64) -> bool {
    let mut buffer = vec![0; CHUNK_SIZE];
    while at < source.size() {
        let length = usize::try_from(source.size() - at).unwrap_or(CHUNK_SIZE).min(CHUNK_SIZE);
        let read = source.read_at(at, &mut buffer[..length]);
        if read.is_err() || buffer[..length].iter().any(|byte| *byte != 0) {
            return false;
        }
        at += length as u64;
    }
    true
}

fn read_range<S: ReadAt>(source: &S, offset: u64, length: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; length];
    source.read_at(offset, &mut bytes).ok()?;
    Some(bytes)
}
