//! A client's key and value as etcd stores them. The bucket `key` has one entry for each revision.

use super::proto::{FieldValue, fields};
use super::summary::parse_u64_be;

/// Entries have the key `MAIN_SUB`, and a mark behind it if they are deletions.
const REVISION_SIZE: usize = 17;
const SUB_OFFSET: usize = 9;
const TOMBSTONE_MARK: u8 = b't';

/// The store's counter for every write; `sub` numbers the writes of one transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision {
    pub main: u64,
    pub sub: u64,
}

impl Revision {
    /// The first write of a transaction.
    pub const fn first_of(main: u64) -> Self {
        Self { main, sub: 0 }
    }

    /// The key of its entry in the bucket, without a tombstone mark.
    pub fn encode(self) -> Vec<u8> {
        [&self.main.to_be_bytes()[..], b"_", &self.sub.to_be_bytes()].concat()
    }
}

/// A key of the bucket `key`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RevisionKey {
    pub revision: Revision,
    pub deleted: bool,
}

impl RevisionKey {
    pub fn parse(key: &[u8]) -> Option<Self> {
        let (stem, mark) = key.split_at_checked(REVISION_SIZE)?;
        let deleted = match mark {
            [] => false,
            [TOMBSTONE_MARK] => true,
            _ => return None,
        };
        let main = parse_u64_be(&stem[..8]).filter(|_| stem[8] == b'_')?;
        let sub = parse_u64_be(&stem[SUB_OFFSET..])?;
        Some(Self { revision: Revision { main, sub }, deleted })
    }

    /// The length of [`Self::encode`].
    pub fn size(self) -> usize {
        REVISION_SIZE + usize::from(self.deleted)
    }

    pub fn encode(self) -> Vec<u8> {
        let mut key = self.revision.encode();
        if self.deleted {
            key.push(TOMBSTONE_MARK);
        }
        key
    }
}

/// Bytes that are not a revision count as revision 0.
pub(super) fn parse_main_revision(key: &[u8]) -> u64 {
    RevisionKey::parse(key).map_or(0, |parsed| parsed.revision.main)
}

/// The value stored under a revision. A deletion has only the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyValue<'b> {
    pub key: &'b [u8],
    /// The revision at which the key was created.
    pub created: u64,
    /// The revision of its last change.
    pub modified: u64,
    /// The number of changes since it was created, including its creation.
    pub version: u64,
    pub value: &'b [u8],
    /// 0: none.
    pub lease: u64,
}

impl<'b> KeyValue<'b> {
    /// Rejects any field that etcd does not write.
    pub fn decode(message: &'b [u8]) -> Option<Self> {
        let mut found = Self::default();
        for field in fields(message) {
            match field? {
                (1, FieldValue::Bytes(key)) => found.key = key,
                (2, FieldValue::Number(created)) => found.created = created,
                (3, FieldValue::Number(modified)) => found.modified = modified,
                (4, FieldValue::Number(version)) => found.version = version,
                (5, FieldValue::Bytes(value)) => found.value = value,
                (6, FieldValue::Number(lease)) => found.lease = lease,
                _ => return None,
            }
        }
        Some(found)
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.key.len() + self.value.len() + 48);
        push_bytes_field(&mut message, 0x0a, self.key);
        push_number_field(&mut message, 0x10, self.created);
        push_number_field(&mut message, 0x18, self.modified);
        push_number_field(&mut message, 0x20, self.version);
        push_bytes_field(&mut message, 0x2a, self.value);
        push_number_field(&mut message, 0x30, self.lease);
        message
    }
}

fn push_bytes_field(message: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        message.push(tag);
        push_varint(message, bytes.len() as u64);
        message.extend_from_slice(bytes);
    }
}

fn push_number_field(message: &mut Vec<u8>, tag: u8, number: u64) {
    if number > 0 {
        message.push(tag);
        push_varint(message, number);
    }
}

pub(super) fn push_varint(message: &mut Vec<u8>, mut number: u64) {
    while number > 0x7f {
        message.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    message.push(number.to_le_bytes()[0]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_and_a_value_are_read_as_they_are_written() {
        let revision = Revision { main: 300, sub: 2 };
        let mut key = revision.encode();
        assert_eq!(RevisionKey::parse(&key), Some(RevisionKey { revision, deleted: false }));
        key.push(b't');
        assert_eq!(RevisionKey::parse(&key), Some(RevisionKey { revision, deleted: true }));
        assert_eq!(RevisionKey::parse(b"consistent_index"), None);
        let stored = KeyValue {
            key: b"/registry/pods/a",
            created: 1,
            modified: 300,
            version: 200,
            value: &[0; 200],
            lease: u64::MAX,
        };
        assert_eq!(KeyValue::decode(&stored.encode()), Some(stored));
        assert_eq!(KeyValue::decode(&stored.encode()[1..]), None);
    }
}
