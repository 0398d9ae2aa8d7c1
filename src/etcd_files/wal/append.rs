//! Encodes records that continue the WAL of a stopped member. etcd applies them at its next start, before it serves clients.

use std::io::{self, Write};

use prost::Message;

use super::super::crc;
use super::bootstrap::{Bootstrap, FIRST_TERM};
use super::message::{ENTRY_CONF_CHANGE, HardState, kind};

/// `raftpb.EntryNormal`.
const ENTRY_NORMAL: u64 = 0;
/// `raftpb.ConfChangeRemoveNode`.
const REMOVE_NODE: u64 = 1;

/// Raft entries for the end of a WAL, and the state that follows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Appendix {
    /// The index of the first entry. It replaces an entry with this index, and all later ones.
    pub first: u64,
    /// The members that the first entries remove.
    pub removed: Vec<u64>,
    /// The requests of the remaining entries.
    pub requests: Vec<Vec<u8>>,
    /// Its term is also the term of the entries.
    pub state: HardState,
}

impl Appendix {
    /// The frames that follow a record with the checksum `crc`.
    pub fn encode_frames(&self, mut crc: u32) -> Vec<u8> {
        let HardState { term, vote, commit } = self.state;
        let removals =
            self.removed.iter().map(|&id| (ENTRY_CONF_CHANGE, encode_fields(0, REMOVE_NODE, id, Vec::new())));
        let requests = self.requests.iter().map(|request| (ENTRY_NORMAL, request.clone()));

        let mut frames = Vec::new();
        for ((entry_type, data), index) in removals.chain(requests).zip(self.first..) {
            push_frame(&mut frames, &mut crc, kind::ENTRY, encode_fields(entry_type, term, index, data));
        }
        push_frame(&mut frames, &mut crc, kind::STATE, encode_fields(term, vote, commit, Vec::new()));
        frames
    }
}

/// Streams the WAL of a restored member, followed by any number of requests.
pub struct SegmentWriter<'w> {
    out: &'w mut dyn Write,
    crc: u32,
    last_index: u64,
}

impl<'w> SegmentWriter<'w> {
    pub fn begin(raft: &Bootstrap<'_>, out: &'w mut dyn Write) -> io::Result<Self> {
        let (frames, crc) = raft.encode_segment_with_checksum();
        out.write_all(&frames)?;
        Ok(Self { out, crc, last_index: raft.last_index() })
    }

    pub fn push_request(&mut self, request: &[u8]) -> io::Result<()> {
        self.last_index += 1;
        let mut frame = Vec::new();
        push_frame(
            &mut frame,
            &mut self.crc,
            kind::ENTRY,
            encode_fields(ENTRY_NORMAL, FIRST_TERM, self.last_index, request.to_vec()),
        );
        self.out.write_all(&frame)
    }

    /// Adds the removal of a member, and commits all entries.
    pub fn finish_with_removal(self, member: u64) -> io::Result<()> {
        let index = self.last_index + 1;
        let state = HardState { term: FIRST_TERM, vote: 0, commit: index };
        let end = Appendix { first: index, removed: vec![member], requests: Vec::new(), state };
        self.out.write_all(&end.encode_frames(self.crc))
    }
}

/// Appends one record, and continues the checksum with its data.
pub(super) fn push_frame(frames: &mut Vec<u8>, crc: &mut u32, kind: u64, data: Vec<u8>) {
    *crc = crc::append(*crc, &data);
    let record = Record { kind, crc: *crc, data }.encode_to_vec();
    let padding = record.len().next_multiple_of(8) - record.len();
    let mark = if padding == 0 { 0 } else { (0x80 | padding as u64) << 56 };
    frames.extend_from_slice(&(record.len() as u64 | mark).to_le_bytes());
    frames.extend_from_slice(&record);
    frames.resize(frames.len() + padding, 0);
}

/// `walpb.Record`. Like etcd, this writes numbers even if they are 0.
#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(uint64, required, tag = "1")]
    kind: u64,
    #[prost(uint32, required, tag = "2")]
    crc: u32,
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
}

/// The layout that `Entry` (type, term, index), `HardState` (term, vote, commit) and `ConfChange` (ID, type, member) share.
#[derive(Clone, PartialEq, Message)]
struct Fields {
    #[prost(uint64, required, tag = "1")]
    first: u64,
    #[prost(uint64, required, tag = "2")]
    second: u64,
    #[prost(uint64, required, tag = "3")]
    third: u64,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
}

fn encode_fields(first: u64, second: u64, third: u64, data: Vec<u8>) -> Vec<u8> {
    Fields { first, second, third, data }.encode_to_vec()
}
