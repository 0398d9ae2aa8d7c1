//! Restores keys from a backup: compares the backup with the cluster, saves the differences in a list, and applies it.
//!
//! Each run keeps its list in a hidden directory of the backup store until it no longer needs it. The list has keys and
//! revisions, but no values. It lets a killed run resume, and detect keys that other clients have changed since.

mod batch;
mod compare;
mod handling;
mod leased;
mod list;
mod live;
mod objects;
mod revert;
mod tally;
mod transactions;
mod undo;
mod verify;
mod write;

pub use list::KeyChangeList;

use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

use crate::backup_list::StoredBackup;
use crate::base::files::sanitize_file_name;
use crate::base::id::RunId;
use crate::base::key_pages::KeyRange;
use crate::base::ownership::{self, Kind};
use crate::base::{clock, directory};
use crate::op::keys::{KeyContent, KeyState, KeysRestored};
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError, EtcdOp, EtcdResponse, Fault, ProgressSink, Rejection};
use crate::procedures::backup::store::{BackupStore, KEY_LIST_PREFIX, KEY_RECORD_AGE, refused};
use crate::transport::etcd::Etcd;

const READ: &str = "read keys";
/// The default of etcd's `--max-txn-ops`.
pub(crate) const MAX_TXN_OPS: usize = 128;
const MAX_REPORTED_KEYS: usize = 20;

/// Restores keys from the backups of one cluster.
#[derive(Clone, Copy)]
pub struct KeyRestorer<'a>(pub &'a BackupStore);

impl KeyRestorer<'_> {
    /// Returns `None` if `op` is not a key operation. `timeout` applies to each response.
    pub async fn perform(
        self,
        op: &BackupStoreOp,
        etcd: &Etcd,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Option<Result<BackupStoreResponse, CallError>> {
        let member = |endpoint| MemberClient { etcd, endpoint, timeout, watch };
        let response = match op {
            BackupStoreOp::CompareKeys(compare) => self.compare(compare, member(&compare.endpoint)).await,
            BackupStoreOp::RestoreKeys(restore) => self.write(restore, member(&restore.endpoint)).await,
            _ => return None,
        };
        self.0.share_own_entries();
        Some(response)
    }

    fn list_dir(self, run: &RunId) -> PathBuf {
        self.0.directory().join(format!("{KEY_LIST_PREFIX}{run}"))
    }

    /// Opens the run's list whose BLAKE3 digest is `list`, if it exists.
    pub fn open_list(self, run: &RunId, list: &str) -> Result<Option<KeyChangeList>, CallError> {
        KeyChangeList::open(self.list_dir(run).join(sanitize_file_name(list)))
    }

    /// The progress of a run's restore.
    pub fn restored(self, run: &RunId) -> KeysRestored {
        KeyChangeList::progress(&self.list_dir(run)).restored
    }

    /// Removes the list of a run, which then cannot be resumed.
    pub fn delete_list(self, run: &RunId) {
        // If this fails, the list does no harm, and is removed later.
        let _ = ownership::delete(&self.list_dir(run), Kind::KeyLists);
    }

    fn delete_expired_lists(self) {
        for name in directory::list_names(self.0.directory()) {
            let Some(Ok(run)) = name.strip_prefix(KEY_LIST_PREFIX).map(str::parse::<RunId>) else { continue };
            let path = self.0.directory().join(name);
            let changed = directory::open(&path).and_then(|list| list.metadata()?.modified()).ok();
            let age =
                changed.and_then(|at| std::time::SystemTime::try_from(clock::now()).ok()?.duration_since(at).ok());
            if age.is_some_and(|age| age > KEY_RECORD_AGE) && !self.0.pins().iter().any(|pin| pin.run == run) {
                let _ = ownership::delete(&path, Kind::KeyLists);
            }
        }
    }

    /// Finds a backup, or with `undo` the undo record of the run with this name.
    fn find_source(self, name: &str, undo: bool, what: &str) -> Result<StoredBackup, CallError> {
        if undo { self.0.undo_records().named(name, what) } else { self.0.named(name, what) }
    }
}

/// Sends requests to one member.
#[derive(Clone, Copy)]
pub(crate) struct MemberClient<'a> {
    pub etcd: &'a Etcd,
    pub endpoint: &'a str,
    pub timeout: Duration,
    pub watch: &'a dyn ProgressSink,
}

impl MemberClient<'_> {
    pub(crate) async fn request(self, op: &EtcdOp) -> Result<EtcdResponse, CallError> {
        self.etcd.perform(self.endpoint, op, self.timeout, self.watch).await
    }

    /// Reads keys with their content at a revision (0: the latest), and calls `each` for every key that exists.
    pub(crate) async fn read(
        self,
        keys: Vec<Vec<u8>>,
        revision: u64,
        mut each: impl FnMut(Vec<u8>, u64, KeyContent) + Send,
    ) -> Result<(), CallError> {
        self.read_in_batches(keys, revision, true, |state| {
            let content = state.content.ok_or_else(|| self.unexpected_response(READ))?;
            each(state.key, state.mod_revision, content);
            Ok(())
        })
        .await
    }

    /// Like [`Self::read`], for sorted keys with few others between them. `each` may also get some of those others.
    ///
    /// One range costs etcd a fraction of a request for each key.
    async fn read_neighbors(
        self,
        mut keys: Vec<Vec<u8>>,
        revision: u64,
        mut each: impl FnMut(Vec<u8>, u64, KeyContent) + Send,
    ) -> Result<(), CallError> {
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Ok(()) };
        let range = KeyRange::spanning(first, last);

        let op = EtcdOp::ListKeys { range, revision, limit: keys.len() as u64, values: true };
        let found = match self.request(&op).await {
            Ok(EtcdResponse::Keys { keys, .. }) => keys,
            Ok(_) => return Err(self.unexpected_response(READ)),
            Err(error) if is_too_large(&error) => Vec::new(),
            Err(error) => return Err(error),
        };

        if let Some(reached) = found.last() {
            keys.retain(|key| *key > reached.key);
        }
        for state in found {
            let content = state.content.ok_or_else(|| self.unexpected_response(READ))?;
            each(state.key, state.mod_revision, content);
        }
        self.read(keys, revision, each).await
    }

    /// Returns those of `keys` that exist at the latest revision.
    async fn find_existing(self, keys: Vec<Vec<u8>>) -> Result<HashSet<Vec<u8>>, CallError> {
        let mut found = HashSet::new();
        self.read_in_batches(keys, 0, false, |state| {
            found.insert(state.key);
            Ok(())
        })
        .await?;
        Ok(found)
    }

    /// Halves each request that exceeds a limit of the cluster, such as `--max-txn-ops`.
    async fn read_in_batches(
        self,
        keys: Vec<Vec<u8>>,
        revision: u64,
        values: bool,
        mut each: impl FnMut(KeyState) -> Result<(), CallError> + Send,
    ) -> Result<(), CallError> {
        let mut batches: Vec<Vec<Vec<u8>>> = keys.chunks(MAX_TXN_OPS).map(<[_]>::to_vec).collect();
        while let Some(mut keys) = batches.pop() {
            match self.request(&EtcdOp::ReadKeys { keys: keys.clone(), revision, values }).await {
                Ok(EtcdResponse::Keys { keys, .. }) => keys.into_iter().try_for_each(&mut each)?,
                Ok(_) => return Err(self.unexpected_response(READ)),
                Err(error) if is_too_large(&error) && keys.len() > 1 => {
                    let rest = keys.split_off(keys.len() / 2);
                    batches.extend([rest, keys]);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(crate) fn unexpected_response(self, what: &str) -> CallError {
        CallError::new(Fault::InvalidResponse, what, self.endpoint, "unexpected response")
    }
}

/// Whether etcd rejected a request because the request or its response was too large.
fn is_too_large(error: &CallError) -> bool {
    error.is(Rejection::RequestTooLarge)
}
