//! Reads the writes of one transaction from a list.

use super::handling::Handling;
use super::list::{Difference, KeyChangeList};
use super::{MAX_TXN_OPS, refused};
use crate::base::secret::Secret;
use crate::etcd_files::keys::{DatabasePart, KeyValues};
use crate::etcd_files::kubernetes::remove_owner_references;
use crate::op::CallError;
use crate::op::keys::KeyWrite;

/// The size of a transaction in bytes. etcd takes 1.5 MiB, including what it adds itself; a longer key is sent alone.
pub(super) const BYTES_AT_ONCE: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct ListedWrite {
    pub(super) write: KeyWrite,
    pub(super) object: Handling,
    /// Where its line begins in the list.
    pub(super) place: u64,
}

impl ListedWrite {
    fn read(difference: Difference, place: u64, values: &KeyValues<'_, DatabasePart>) -> Result<Self, CallError> {
        let value = difference.revision().map(|revision| values.read_at_revision(revision, &difference.key));
        let mut value = value.transpose().map_err(|damage| refused("write keys", damage))?;
        if difference.object.reserve {
            value = value.map(|value| remove_owner_references(&value).unwrap_or(value));
        }
        let write = KeyWrite {
            lease: None,
            unless_leased: difference.is_in_cluster() && !difference.despite_lease,
            key: difference.key,
            expected_revision: difference.mod_revision,
            value: value.map(Secret::new),
        };
        Ok(Self { write, object: difference.object, place })
    }

    /// The key is sent with each comparison and with the write.
    pub(super) fn bytes(&self) -> usize {
        let value = self.write.value.as_ref().map_or(0, |value| value.expose().len());
        (self.write.comparisons() + 1) * self.write.key.len() + value
    }
}

/// The writes of the next transaction. Joined writes are split only if they exceed a whole transaction.
pub(super) fn next(
    list: &mut KeyChangeList,
    values: &KeyValues<'_, DatabasePart>,
) -> Result<Vec<ListedWrite>, CallError> {
    let mut writes = Vec::<ListedWrite>::new();
    let mut bytes = 0;
    let mut comparisons = 0;

    loop {
        let place = list.place();
        let Some(difference) = list.next_difference()? else {
            return Ok(writes);
        };
        let next = ListedWrite::read(difference, place, values)?;

        bytes += next.bytes();
        comparisons += next.write.comparisons();
        let is_full = bytes > BYTES_AT_ONCE || comparisons > MAX_TXN_OPS;
        if writes.is_empty() || !(is_full || next.object.wait.is_some()) {
            writes.push(next);
            continue;
        }

        let group = writes.iter().rposition(|write| !write.object.joined);
        match group.filter(|start| *start > 0 && next.object.joined && next.object.wait.is_none()) {
            Some(start) => {
                list.go_to(writes[start].place)?;
                writes.truncate(start);
            }
            None => list.go_to(place)?,
        }
        return Ok(writes);
    }
}
