//! Writes the first WAL segment and the raft snapshot of a restored member. Both say that all members were added in term 1.

use prost::encoding::encode_varint;

use super::append::push_frame;
use super::message::{ENTRY_CONF_CHANGE, kind};

/// The term in which a restored cluster begins.
pub const FIRST_TERM: u64 = 1;

/// A new cluster, as one of its members stores it.
pub struct Bootstrap<'a> {
    pub cluster: u64,
    pub member: u64,
    /// The ID and the JSON of each voter, in the order of the IDs.
    pub voters: &'a [(u64, String)],
}

impl Bootstrap<'_> {
    pub const SEGMENT_NAME: &'static str = "0000000000000000-0000000000000000.wal";

    /// There is one entry for each member.
    pub fn last_index(&self) -> u64 {
        self.voters.len() as u64
    }

    pub fn snapshot_name(&self) -> String {
        format!("{FIRST_TERM:016x}-{:016x}.snap", self.last_index())
    }

    /// The segment without its preallocated space.
    pub fn encode_segment(&self) -> Vec<u8> {
        self.encode_segment_with_checksum().0
    }

    pub(super) fn encode_segment_with_checksum(&self) -> (Vec<u8>, u32) {
        let mut frames = Vec::new();
        let mut crc = 0;
        let mut record = |kind: u64, data: Proto| push_frame(&mut frames, &mut crc, kind, data.0);
        record(kind::CRC, Proto::default());
        record(kind::METADATA, Proto::default().number(1, self.member).number(2, self.cluster));
        record(kind::SNAPSHOT, Proto::default().number(1, 0).number(2, 0));
        for (index, (id, json)) in (1..).zip(self.voters) {
            let add_node = Proto::default().number(1, 0).number(2, 0).number(3, *id).bytes(4, json.as_bytes());
            let entry = Proto::default().number(1, ENTRY_CONF_CHANGE).number(2, FIRST_TERM).number(3, index);
            record(kind::ENTRY, entry.bytes(4, &add_node.0));
        }
        let vote = self.voters.first().map_or(0, |(id, _)| *id);
        record(kind::STATE, Proto::default().number(1, FIRST_TERM).number(2, vote).number(3, self.last_index()));
        let snapshot = Proto::default().number(1, self.last_index()).number(2, FIRST_TERM);
        record(kind::SNAPSHOT, snapshot.bytes(3, &self.encode_conf_state().0));
        (frames, crc)
    }

    /// The `.snap` file with this v2 store.
    pub fn encode_snapshot(&self, v2_store: &[u8]) -> Vec<u8> {
        let metadata =
            Proto::default().bytes(1, &self.encode_conf_state().0).number(2, self.last_index()).number(3, FIRST_TERM);
        let snapshot = Proto::default().bytes(1, v2_store).bytes(2, &metadata.0);
        Proto::default().number(1, crc32c::crc32c(&snapshot.0).into()).bytes(2, &snapshot.0).0
    }

    fn encode_conf_state(&self) -> Proto {
        self.voters.iter().fold(Proto::default(), |state, (id, _)| state.number(1, *id))
    }
}

/// A protobuf message. Zeros are written too, because etcd's messages are proto2.
#[derive(Default)]
struct Proto(Vec<u8>);

impl Proto {
    fn number(mut self, field: u8, value: u64) -> Self {
        self.0.push(field << 3);
        encode_varint(value, &mut self.0);
        self
    }

    fn bytes(mut self, field: u8, value: &[u8]) -> Self {
        self.0.push((field << 3) | 2);
        encode_varint(value.len() as u64, &mut self.0);
        self.0.extend_from_slice(value);
        self
    }
}
