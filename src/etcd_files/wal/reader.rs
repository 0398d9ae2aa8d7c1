//! Parses a log piece by piece. The caller feeds in the bytes in order, until no more are wanted.

use std::fmt;

use super::super::crc;
use super::entry_ids::WalSampler;
use super::message::{FrameSize, LogRecord, kind};
use super::name::SegmentName;
use super::replay::ReplayedLog;
use super::span::WalSpan;

/// A log that etcd would not start with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorruptWal {
    pub segment: String,
    /// The position in the segment, in bytes.
    pub offset: u64,
    pub reason: String,
}

impl fmt::Display for CorruptWal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}, byte {}: {}", self.segment, self.offset, self.reason)
    }
}

impl std::error::Error for CorruptWal {}

/// Whether more bytes of the segment are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    More,
    /// The last record was read, or the end is torn.
    Ended,
}

/// The unit that a disk writes completely or not at all. etcd assumes the same size.
const SECTOR: u64 = 512;
/// More bytes than the kind, the checksum and the length of a record take.
const MAX_RECORD_HEADER: usize = 32;
/// The largest record that is accepted, in bytes. etcd's own segments have 64 MB.
const MAX_RECORD: u64 = 256 << 20;

/// Reads segments in order. It keeps one record and the bytes that were fed last in memory.
#[derive(Debug, Default)]
pub struct SegmentReader {
    log: ReplayedLog,
    crc: u32,
    segment: String,
    size: u64,
    is_last_segment: bool,
    buffer: Vec<u8>,
    /// The position in the segment of the first byte that was not processed yet.
    offset: u64,
    ended: bool,
}

impl SegmentReader {
    /// A reader for a member whose database has applied the log up to `applied`. Entries up to `covered` may be missing, because the raft snapshot
    /// that etcd starts from has them.
    pub fn new(covered: u64, applied: u64) -> Self {
        Self {
            log: ReplayedLog {
                covered,
                applied: applied.max(covered),
                span: (applied == 0).then(WalSpan::default),
                ..ReplayedLog::default()
            },
            ..Self::default()
        }
    }

    /// Adds the entries with these indexes to the sample.
    #[must_use]
    pub fn with_lookup(mut self, indexes: Vec<u64>) -> Self {
        self.log.sampler = WalSampler::new(indexes);
        self
    }

    /// Begins a segment of `size` bytes. Only the last segment may have a torn end.
    pub fn open(&mut self, name: SegmentName, size: u64, is_last_segment: bool) {
        if self.log.identity.is_none() {
            self.log.begins = name.index;
        }
        self.segment = name.to_string();
        self.size = size;
        self.is_last_segment = is_last_segment;
        self.buffer.clear();
        self.offset = 0;
        self.ended = false;
    }

    /// Processes the next bytes of the segment.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<Demand, CorruptWal> {
        if self.ended {
            return Ok(Demand::Ended);
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.extend_from_slice(bytes);
        let mut done = 0;
        while let Some(length) = self.consume_frame(&buffer[done..])? {
            done += length;
            self.offset += length as u64;
        }
        if self.ended {
            return Ok(Demand::Ended);
        }
        buffer.drain(..done);
        self.buffer = buffer;
        Ok(Demand::More)
    }

    /// Ends the segment after all its bytes were fed.
    pub fn close(&mut self) -> Result<(), CorruptWal> {
        if self.ended || self.buffer.is_empty() {
            return Ok(());
        }
        self.end_torn("the segment ends in the middle of a record")
    }

    /// The result, after the last segment.
    pub fn finish(mut self) -> ReplayedLog {
        self.log.count_unapplied();
        self.log.settle_v2_keys();
        self.log.settle_alarms();
        self.log.sample = std::mem::take(&mut self.log.sampler).finish();
        self.log.end = (self.segment, self.offset);
        self.log.crc = self.crc;
        self.log
    }

    /// Returns the length of the frame at the buffer's start, unless more bytes are needed or the WAL ends there.
    fn consume_frame(&mut self, buffer: &[u8]) -> Result<Option<usize>, CorruptWal> {
        let Some(header) = buffer.first_chunk::<8>() else {
            return Ok(None);
        };
        if *header == [0; 8] {
            // At a power cut, a disk may have written later sectors but not this one. etcd also ends here.
            if buffer.iter().any(|byte| *byte != 0) {
                self.log.torn = Some((self.segment.clone(), self.offset));
            }
            self.ended = true;
            return Ok(None);
        }

        let FrameSize { length, padding } = FrameSize::decode(*header);
        if length.saturating_add(padding) > self.size.saturating_sub(self.offset + 8) {
            let rest = &buffer[8..];
            if rest.len() < MAX_RECORD_HEADER && ((8 + rest.len()) as u64) < self.size.saturating_sub(self.offset) {
                return Ok(None);
            }
            if contradicts_frame_length(rest, self.offset + 8, length) {
                return Err(self.error_here(format!("its record is not as long as the {length} bytes of its frame")));
            }
            self.end_torn(&format!("a record of {length} bytes would go beyond the segment's end"))?;
            return Ok(None);
        }

        let Some(record_size) = usize::try_from(length).ok().filter(|_| length <= MAX_RECORD) else {
            return Err(self.error_here(format!("a record of {length} bytes, longer than any that is read")));
        };
        let frame_size = 8 + record_size + usize::try_from(padding).unwrap_or_default();
        let Some(frame) = buffer.get(8..frame_size) else {
            return Ok(None);
        };

        match self.apply_record(&frame[..record_size]) {
            Ok(()) => {
                self.log.read += frame_size as u64;
                Ok(Some(frame_size))
            }
            Err(_)
                if self.is_last_segment
                    && has_unwritten_sector(frame, self.offset + 8)
                    && !contradicts_frame_length(frame, self.offset + 8, length) =>
            {
                self.end_torn("")?;
                Ok(None)
            }
            Err(reason) => Err(self.error_here(reason)),
        }
    }

    fn apply_record(&mut self, data: &[u8]) -> Result<(), String> {
        let record = LogRecord::decode(data).ok_or("no record")?;
        if record.kind == kind::CRC {
            if self.crc != 0 && record.crc != self.crc {
                return Err(format!(
                    "the chain of checksums is broken: {:08x} is followed by {:08x}",
                    self.crc, record.crc
                ));
            }
            self.crc = record.crc;
            return Ok(());
        }
        let crc = crc::append(self.crc, record.data);
        if crc != record.crc {
            return Err(format!("the record's checksum is {crc:08x}, and it says {:08x}", record.crc));
        }
        self.log.apply(record.kind, record.data)?;
        self.crc = crc;
        Ok(())
    }

    /// Ends the log at a torn record. This is normal after a crash at the end of the last segment, and an error anywhere else.
    fn end_torn(&mut self, reason: &str) -> Result<(), CorruptWal> {
        if !self.is_last_segment {
            return Err(self.error_here(reason.to_owned()));
        }
        self.log.torn = Some((self.segment.clone(), self.offset));
        self.ended = true;
        Ok(())
    }

    fn error_here(&self, reason: String) -> CorruptWal {
        CorruptWal { segment: self.segment.clone(), offset: self.offset, reason }
    }
}

/// Whether the record was written at least partly and contradicts the length in its frame. Then it is damaged, not torn.
pub(super) fn contradicts_frame_length(data: &[u8], offset: u64, length: u64) -> bool {
    let written = usize::try_from(SECTOR - offset % SECTOR).unwrap_or_default();
    let head = data.get(..written).unwrap_or(data);
    LogRecord::read_declared_length(head).is_some_and(|declared| declared != length)
}

/// A sector of zeros shows that a write was torn.
pub(super) fn has_unwritten_sector(data: &[u8], offset: u64) -> bool {
    let mut at = 0;
    while at < data.len() {
        let to_end = SECTOR - (offset + at as u64) % SECTOR;
        let end = data.len().min(at.saturating_add(usize::try_from(to_end).unwrap_or(1)));
        if data[at..end].iter().all(|byte| *byte == 0) {
            return true;
        }
        at = end;
    }
    false
}
