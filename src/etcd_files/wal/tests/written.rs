//! Writes logs as etcd does.

use prost::Message;

use super::super::message::kind;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Record {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    #[prost(uint32, tag = "2")]
    pub(super) crc: u32,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) data: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Metadata {
    #[prost(uint64, tag = "1")]
    pub(super) node: u64,
    #[prost(uint64, tag = "2")]
    pub(super) cluster: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct HardState {
    #[prost(uint64, tag = "1")]
    pub(super) term: u64,
    #[prost(uint64, tag = "2")]
    pub(super) vote: u64,
    #[prost(uint64, tag = "3")]
    pub(super) commit: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Entry {
    #[prost(int32, tag = "1")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
    #[prost(uint64, tag = "3")]
    pub(super) index: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) data: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ConfChange {
    #[prost(int32, tag = "2")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(super) node: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SnapshotRecord {
    #[prost(uint64, tag = "1")]
    pub(super) index: u64,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct OldRequest {
    #[prost(string, tag = "2")]
    pub(super) method: String,
    #[prost(string, tag = "3")]
    pub(super) path: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct NewRequest {
    #[prost(message, optional, tag = "2")]
    pub(super) old: Option<OldRequest>,
}

fn number(kind: u64) -> i64 {
    i64::try_from(kind).unwrap()
}

/// Writes segments as etcd does.
#[derive(Default)]
pub(in crate::etcd_files) struct Writer {
    pub(in crate::etcd_files) crc: u32,
    pub(in crate::etcd_files) bytes: Vec<u8>,
}

impl Writer {
    pub(in crate::etcd_files) fn begin(crc: u32) -> Self {
        let mut writer = Self { crc, bytes: Vec::new() };
        writer.frame(&Record { kind: number(kind::CRC), crc, data: Vec::new() });
        let identity = Metadata { node: 0xa1, cluster: 0xc1 };
        writer.record(kind::METADATA, &identity.encode_to_vec());
        writer
    }

    pub(in crate::etcd_files) fn record(&mut self, kind: u64, data: &[u8]) {
        self.crc = crc32c::crc32c_append(self.crc, data);
        self.frame(&Record { kind: number(kind), crc: self.crc, data: data.to_vec() });
    }

    fn frame(&mut self, record: &Record) {
        let data = record.encode_to_vec();
        let padding = (8 - data.len() % 8) % 8;
        let mut field = data.len() as u64;
        if padding > 0 {
            field |= (0x80 | padding as u64) << 56;
        }
        self.bytes.extend_from_slice(&field.to_le_bytes());
        self.bytes.extend_from_slice(&data);
        self.bytes.resize(self.bytes.len() + padding, 0);
    }

    pub(in crate::etcd_files) fn entry(&mut self, term: u64, index: u64, data: &[u8]) {
        let entry = Entry { kind: 0, term, index, data: data.to_vec() };
        self.record(kind::ENTRY, &entry.encode_to_vec());
    }

    pub(in crate::etcd_files) fn conf(&mut self, term: u64, index: u64, change: i32, node: u64) {
        let data = ConfChange { kind: change, node }.encode_to_vec();
        let entry = Entry { kind: 1, term, index, data };
        self.record(kind::ENTRY, &entry.encode_to_vec());
    }

    pub(in crate::etcd_files) fn snapshot(&mut self, term: u64, index: u64) {
        self.record(kind::SNAPSHOT, &SnapshotRecord { index, term }.encode_to_vec());
    }

    pub(in crate::etcd_files) fn state(&mut self, term: u64, commit: u64) {
        let state = HardState { term, vote: 1, commit };
        self.record(kind::STATE, &state.encode_to_vec());
    }

    pub(in crate::etcd_files) fn with_tail(mut self, zeros: usize) -> Vec<u8> {
        self.bytes.resize(self.bytes.len() + zeros, 0);
        self.bytes
    }
}
