//! The messages in a log (etcd's `walpb`, `raftpb`, `etcdserverpb`), with the fields that are needed here.

use super::super::proto::{FieldValue, fields, read_numbers, take_varint};

pub(super) struct FrameSize {
    /// Bytes of the record.
    pub(super) length: u64,
    pub(super) padding: u64,
}

impl FrameSize {
    pub(super) fn decode(header: [u8; 8]) -> Self {
        let field = u64::from_le_bytes(header);
        let padding = if field >> 63 == 1 { (field >> 56) & 7 } else { 0 };
        Self { length: field & 0x00ff_ffff_ffff_ffff, padding }
    }
}

/// One record of the log.
#[derive(Default)]
pub(super) struct LogRecord<'b> {
    pub(super) kind: u64,
    pub(super) crc: u32,
    pub(super) data: &'b [u8],
}

impl<'b> LogRecord<'b> {
    pub(super) fn decode(message: &'b [u8]) -> Option<Self> {
        let mut found = Self::default();
        for field in fields(message) {
            match field? {
                (1, FieldValue::Number(kind)) => found.kind = kind,
                (2, FieldValue::Number(crc)) => found.crc = u32::try_from(crc).ok()?,
                (3, FieldValue::Bytes(data)) => found.data = data,
                (1..=3, _) => return None,
                _ => {}
            }
        }
        Some(found)
    }

    /// The length of the whole record according to its first fields, if `head` has all of them.
    pub(super) fn read_declared_length(mut head: &[u8]) -> Option<u64> {
        const TAGS: [u8; 3] = [1 << 3, 2 << 3, 3 << 3 | 2];
        let all = head.len();
        let mut value = 0;
        for tag in TAGS {
            head = head.strip_prefix(&[tag])?;
            value = take_varint(&mut head)?;
        }
        value.checked_add((all - head.len()) as u64)
    }
}

pub(super) mod kind {
    pub(in super::super) const METADATA: u64 = 1;
    pub(in super::super) const ENTRY: u64 = 2;
    pub(in super::super) const STATE: u64 = 3;
    pub(in super::super) const CRC: u64 = 4;
    pub(in super::super) const SNAPSHOT: u64 = 5;
}

/// Raft's persistent state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct HardState {
    pub term: u64,
    pub vote: u64,
    pub commit: u64,
}

impl HardState {
    pub(super) fn decode(message: &[u8]) -> Option<Self> {
        let [term, vote, commit] = read_numbers(message)?;
        Some(Self { term, vote, commit })
    }
}

#[derive(Default)]
pub(super) struct LogEntry<'b> {
    pub(super) kind: u64,
    pub(super) term: u64,
    pub(super) index: u64,
    pub(super) data: &'b [u8],
}

impl<'b> LogEntry<'b> {
    pub(super) fn decode(message: &'b [u8]) -> Option<Self> {
        let mut found = Self::default();
        for field in fields(message) {
            match field? {
                (1, FieldValue::Number(kind)) => found.kind = kind,
                (2, FieldValue::Number(term)) => found.term = term,
                (3, FieldValue::Number(index)) => found.index = index,
                (4, FieldValue::Bytes(data)) => found.data = data,
                (1..=4, _) => return None,
                _ => {}
            }
        }
        Some(found)
    }
}

/// The `Entry.kind` of a change of membership.
pub(super) const ENTRY_CONF_CHANGE: u64 = 1;

/// A proposed change of membership. etcd accepts or refuses it when it applies it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct MemberChange {
    pub index: u64,
    /// 0: a voter is added, or a learner promoted; 1: a member is removed; 2: its URLs change; 3: a learner is added.
    pub kind: u64,
    pub member: u64,
    /// The member as etcd writes it, in JSON.
    pub context: String,
}

impl MemberChange {
    pub(super) fn decode(index: u64, message: &[u8]) -> Option<Self> {
        let mut found = Self { index, ..Self::default() };
        for field in fields(message) {
            match field? {
                (2, FieldValue::Number(kind)) => found.kind = kind,
                (3, FieldValue::Number(member)) => found.member = member,
                (4, FieldValue::Bytes(context)) => found.context = String::from_utf8_lossy(context).into_owned(),
                (2..=4, _) => return None,
                _ => {}
            }
        }
        Some(found)
    }
}

/// A request of the v2 API, either inside a request of 3.x or as the whole entry.
#[derive(Clone, Copy, Default)]
pub(super) struct V2Request<'b> {
    pub(super) method: &'b [u8],
    pub(super) path: &'b [u8],
    pub(super) directory: bool,
    /// It takes effect only if the key has a certain value or index.
    pub(super) conditional: bool,
    pub(super) recursive: bool,
}

impl<'b> V2Request<'b> {
    pub(super) fn decode(message: &'b [u8]) -> Option<Self> {
        let mut found = Self::default();
        for field in fields(message) {
            match field? {
                (2, FieldValue::Bytes(method)) => found.method = method,
                (3, FieldValue::Bytes(path)) => found.path = path,
                (2 | 3, _) => return None,
                (5, FieldValue::Number(flag)) => found.directory = flag != 0,
                (6, FieldValue::Bytes(value)) => found.conditional |= !value.is_empty(),
                (7, FieldValue::Number(index)) => found.conditional |= index != 0,
                (12, FieldValue::Number(flag)) => found.recursive = flag != 0,
                _ => {}
            }
        }
        Some(found)
    }

    /// The v2 request inside a request of 3.x, if it has one.
    pub(super) fn decode_wrapped(message: &'b [u8]) -> Result<Option<Self>, String> {
        let mut found = None;
        for field in fields(message) {
            match field.ok_or("not a request")? {
                (2, FieldValue::Bytes(bytes)) => found = Some(Self::decode(bytes).ok_or("not a request")?),
                (2, _) => return Err("not a request".to_owned()),
                _ => {}
            }
        }
        Ok(found)
    }
}
