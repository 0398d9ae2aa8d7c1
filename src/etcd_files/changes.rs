//! The content of a change file: the revisions that a watch of all keys has delivered, and the TTLs of their leases.
//!
//! After [`HEADER`] come length-prefixed protobuf messages, in the order of their revisions.

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message;

use super::damage::Damage;
use super::key_value::{KeyValue, Revision, RevisionKey};
use crate::base::format::parse_format_version;

/// The first line of the content.
pub const HEADER: &[u8] = b"etcdops/changes/v1\n";
const FORMAT: u32 = 1;

/// One whole revision, or only a lease.
#[derive(Clone, PartialEq, Message)]
pub struct Change {
    /// 0 if there are no events.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// When it arrived, in milliseconds since 1970. etcd itself stores no times.
    #[prost(int64, tag = "2")]
    pub arrival: i64,
    /// It was written while the follower was not connected, at an unknown time before its arrival.
    #[prost(bool, tag = "3")]
    pub is_late: bool,
    #[prost(message, repeated, tag = "4")]
    pub events: Vec<Event>,
    #[prost(message, optional, tag = "5")]
    pub lease: Option<Lease>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Event {
    #[prost(bool, tag = "1")]
    pub is_deletion: bool,
    /// A [`KeyValue`], byte for byte as etcd stores it.
    #[prost(bytes = "bytes", tag = "2")]
    pub stored: Bytes,
}

/// This is also the record of etcd's bucket `lease`.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Lease {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// As granted, in seconds.
    #[prost(uint64, tag = "2")]
    pub ttl: u64,
}

impl Event {
    pub fn put(written: &KeyValue<'_>) -> Self {
        Self { is_deletion: false, stored: written.encode().into() }
    }

    pub fn deletion(key: &[u8]) -> Self {
        Self { is_deletion: true, stored: KeyValue { key, ..KeyValue::default() }.encode().into() }
    }
}

impl Change {
    pub fn time(&self) -> Timestamp {
        Timestamp::from_millisecond(self.arrival).unwrap_or(Timestamp::MAX)
    }

    /// Its entries of the bucket `key`.
    pub fn entries(&self) -> impl Iterator<Item = (RevisionKey, &[u8])> {
        self.events.iter().zip(0..).map(|(event, sub)| {
            let revision = Revision { main: self.revision, sub };
            (RevisionKey { revision, deleted: event.is_deletion }, &event.stored[..])
        })
    }

    /// The IDs of the leases that it attaches keys to.
    pub fn lease_ids(&self) -> impl Iterator<Item = u64> {
        let written = self.events.iter().filter_map(|event| KeyValue::decode(&event.stored));
        written.map(|stored| stored.lease).filter(|id| *id != 0)
    }

    pub fn append_to(&self, content: &mut Vec<u8>) {
        self.encode_length_delimited(content).expect("a vector grows as needed");
    }
}

/// Visits the changes in the content of a file.
pub fn for_each_change(content: Vec<u8>, mut visit: impl FnMut(Change) -> Result<(), Damage>) -> Result<(), Damage> {
    let header = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
    parse_format_version(Some(&String::from_utf8_lossy(header)), FORMAT, None).map_err(Damage::file)?;

    let start = content.len().min(header.len() + 1);
    let mut rest = Bytes::from(content).slice(start..);
    while !rest.is_empty() {
        visit(Change::decode_length_delimited(&mut rest).map_err(|error| Damage::file(error.to_string()))?)?;
    }
    Ok(())
}
