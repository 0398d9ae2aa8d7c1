//! Writes a list of differences to the cluster. A transaction is carried out only if none of its keys has changed since the comparison.

use std::collections::HashMap;
use std::time::Duration;

use tokio::task::block_in_place;

use super::list::KeyChangeList;
use super::{AskedMember, Library, MOST_AT_ONCE, is_too_large, refused};
use crate::base::printable::one_line;
use crate::base::secret::Secret;
use crate::etcd_files::keys::{DatabasePart, KeyValues};
use crate::op::keys::{KeyWrite, KeysRestored, RestoreKeys};
use crate::op::{CallError, EtcdAnswer, EtcdOp, Fault, LibraryAnswer, THIS_MACHINE, Watch};
use crate::transport::etcd::Etcd;

const WHAT: &str = "write keys";
/// The size of a transaction in bytes. etcd takes 1.5 MiB, including what it adds itself; a longer key is sent alone.
const BYTES_AT_ONCE: usize = 1 << 20;
/// The most names of keys that are reported.
const NAMES: usize = 20;

impl Library {
    pub(in crate::procedures::backup::store) async fn restore_keys(
        &self,
        restore: &RestoreKeys,
        etcd: &Etcd,
        bound: Duration,
        watch: &dyn Watch,
    ) -> Result<LibraryAnswer, CallError> {
        let folder = self.list_folder(&restore.run);
        let mut progress = KeyChangeList::progress(&folder);
        if progress.complete {
            return Ok(LibraryAnswer::KeysRestored(progress.restored));
        }
        let Some(mut list) = self.listed(&restore.run, &restore.list)? else {
            let why = "the list of its keys is not on this machine, or was removed; no key was written now: compare again with etcdops restore-keys";
            return Err(CallError::new(Fault::Missing, WHAT, THIS_MACHINE, why));
        };
        if list.digest()? != restore.list {
            let why = "the list of its keys has changed since the plan; no key was written now: compare again with etcdops restore-keys";
            return Err(refused(WHAT, why));
        }
        let source = block_in_place(|| self.source(&restore.backup, WHAT))?;
        let values = KeyValues::open(&source.stored).map_err(|damage| refused(WHAT, damage))?;
        if progress.place > 0 {
            list.go_to(progress.place)?;
        }
        let member = AskedMember { etcd, endpoint: &restore.endpoint, bound, watch };
        loop {
            let (writes, bytes) = next(&mut list, &values)?;
            progress.complete = writes.is_empty();
            write(member, writes, &mut progress.restored).await?;
            progress.place = list.place();
            progress.bytes = restore.bytes.min(progress.bytes + bytes as u64);
            KeyChangeList::keep(&folder, &progress)?;
            if progress.complete {
                list.remove();
                return Ok(LibraryAnswer::KeysRestored(progress.restored));
            }
            watch.bytes(progress.bytes, Some(restore.bytes));
        }
    }
}

/// The writes of the next transaction, and their size in bytes.
fn next(list: &mut KeyChangeList, values: &KeyValues<'_, DatabasePart>) -> Result<(Vec<KeyWrite>, usize), CallError> {
    let (mut writes, mut bytes, mut comparisons) = (Vec::new(), 0, 0);
    while comparisons < MOST_AT_ONCE && bytes < BYTES_AT_ONCE {
        let before = list.place();
        let Some(difference) = list.next_difference()? else {
            break;
        };
        let value = difference.revision().map(|revision| values.at(revision, &difference.key));
        let value = value.transpose().map_err(|damage| refused(WHAT, damage))?;
        let write = KeyWrite {
            unless_leased: difference.is_in_cluster() && !difference.despite_lease,
            key: difference.key,
            seen: difference.seen,
            value: value.map(Secret::new),
        };
        // The key is sent with each comparison and with the write.
        let value_size = write.value.as_ref().map_or(0, |value| value.expose().len());
        let own = (write.comparisons() + 1) * write.key.len() + value_size;
        comparisons += write.comparisons();
        if (bytes + own > BYTES_AT_ONCE || comparisons > MOST_AT_ONCE) && !writes.is_empty() {
            list.go_to(before)?;
            break;
        }
        bytes += own;
        writes.push(write);
    }
    Ok((writes, bytes))
}

/// Writes the keys that have not changed since the comparison. A key that already has the wanted value was written before, by this run
/// or by others.
async fn write(member: AskedMember<'_>, writes: Vec<KeyWrite>, restored: &mut KeysRestored) -> Result<(), CallError> {
    let mut groups = vec![writes];
    while let Some(mut writes) = groups.pop() {
        if writes.is_empty() {
            continue;
        }
        let op = EtcdOp::WriteKeys(writes.clone());
        match member.ask(&op).await {
            Ok(EtcdAnswer::Written(true)) => writes.iter().for_each(|write| count(write, restored)),
            Ok(EtcdAnswer::Written(false)) => groups.push(unchanged(member, writes, restored).await?),
            Ok(_) => return Err(member.unexpected_answer(WHAT)),
            Err(error) if is_too_large(&error) && writes.len() > 1 => {
                let rest = writes.split_off(writes.len() / 2);
                groups.extend([rest, writes]);
            }
            Err(error) if is_too_large(&error) => {
                let why = format!(
                    "{}: the value of {} is longer than what this cluster takes (--max-request-bytes)",
                    error.message,
                    shown(&writes[0].key)
                );
                return Err(CallError { message: why, ..error });
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn count(write: &KeyWrite, restored: &mut KeysRestored) {
    match write.value {
        Some(_) => restored.written += 1,
        None => restored.deleted += 1,
    }
}

/// The state of a key after a transaction was refused.
struct CurrentKey {
    modified: u64,
    leased: bool,
    has_wanted_value: bool,
}

/// The writes whose guards still hold.
async fn unchanged(
    member: AskedMember<'_>,
    writes: Vec<KeyWrite>,
    restored: &mut KeysRestored,
) -> Result<Vec<KeyWrite>, CallError> {
    let keys = writes.iter().map(|write| write.key.clone()).collect();
    let mut now = HashMap::new();
    member
        .read(keys, 0, |key, modified, content| {
            let wanted = writes.iter().find(|write| write.key == key).and_then(|write| write.value.as_ref());
            let has_wanted_value = wanted == Some(&content.value);
            now.insert(key, CurrentKey { modified, leased: content.leased, has_wanted_value });
        })
        .await?;
    let mut same = Vec::new();
    for write in writes {
        let absent = CurrentKey { modified: 0, leased: false, has_wanted_value: write.value.is_none() };
        let current = now.remove(&write.key).unwrap_or(absent);
        if current.modified == write.seen && !(current.leased && write.unless_leased) {
            same.push(write);
            continue;
        }
        // A leased key is not restored, whatever its value: it is deleted when the lease expires.
        if current.has_wanted_value && !current.leased {
            count(&write, restored);
            continue;
        }
        restored.changed_since += 1;
        if restored.names.len() < NAMES {
            restored.names.push(shown(&write.key));
        }
    }
    Ok(same)
}

fn shown(key: &[u8]) -> String {
    one_line(&String::from_utf8_lossy(key))
}
