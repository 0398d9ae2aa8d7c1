//! The Raft snapshots that the WAL records. From etcd 3.7 on, they replace the `*.snap` files.

use super::super::proto::{FieldValue, fields, read_bytes, read_numbers, take_varint};
use super::replay::Position;

/// The position of a Raft snapshot, and the members at that position. etcd records the members from 3.5 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct SnapshotRecord {
    pub at: Position,
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
}

impl SnapshotRecord {
    pub(super) fn decode(data: &[u8]) -> Option<Self> {
        let [index, term] = read_numbers(data)?;
        let members = read_bytes(data, 3)?;
        Some(Self { at: Position { term, index }, voters: read_ids(members, 1)?, learners: read_ids(members, 2)? })
    }
}

/// The values of a repeated field, packed or not.
fn read_ids(message: &[u8], wanted: u64) -> Option<Vec<u64>> {
    let mut ids = Vec::new();
    for field in fields(message) {
        match field? {
            (number, FieldValue::Number(id)) if number == wanted => ids.push(id),
            (number, FieldValue::Bytes(mut packed)) if number == wanted => {
                while !packed.is_empty() {
                    ids.push(take_varint(&mut packed)?);
                }
            }
            _ => {}
        }
    }
    Some(ids)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_in_both_encodings() {
        let expected = SnapshotRecord { at: Position { term: 2, index: 9 }, voters: vec![4, 5], learners: vec![6] };
        assert_eq!(SnapshotRecord::decode(b"\x08\x09\x10\x02\x1a\x06\x08\x04\x08\x05\x10\x06"), Some(expected.clone()));
        assert_eq!(SnapshotRecord::decode(b"\x08\x09\x10\x02\x1a\x06\x0a\x02\x04\x05\x10\x06"), Some(expected));
        assert_eq!(SnapshotRecord::decode(b"\x08\x09\x10\x02\x1a\x01\x08"), None);
    }
}
