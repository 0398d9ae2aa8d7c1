//! Restores keys of a backup in the cluster: compares both, and then writes the differences from the list that the comparison made.
//!
//! The list is in a hidden folder of the library, one for each run. It has names of keys and revisions, but no values. With it a run
//! that was killed continues where it was, and notices which keys other clients have changed since. It is removed when the run no
//! longer needs it.

mod compare;
mod list;
mod live;
mod write;

pub use list::KeyChangeList;

use std::path::PathBuf;
use std::time::Duration;

use super::{Library, refused, unreadable};
use crate::base::clock;
use crate::base::files::safe_name;
use crate::base::id::RunId;
use crate::op::keys::{KeySeen, KeysRestored};
use crate::op::{CallError, EtcdAnswer, EtcdOp, Fault, Watch};
use crate::snapshot::keys::DatabasePart;
use crate::transport::etcd::Etcd;

/// The names of the folders begin with this.
const PREFIX: &str = ".keys-";
/// A list that was not used for so long belongs to an abandoned run.
const OLD: Duration = Duration::from_hours(14 * 24);

impl Library {
    fn list_folder(&self, run: &RunId) -> PathBuf {
        self.folder.join(format!("{PREFIX}{run}"))
    }

    /// The list of a run with this BLAKE3, if there is one.
    pub fn listed(&self, run: &RunId, list: &str) -> Result<Option<KeyChangeList>, CallError> {
        KeyChangeList::open(self.list_folder(run).join(safe_name(list)))
    }

    /// What a run has written.
    pub fn restored(&self, run: &RunId) -> KeysRestored {
        KeyChangeList::progress(&self.list_folder(run)).restored
    }

    /// Removes the list of a run, which then cannot be resumed.
    pub fn forget_list(&self, run: &RunId) {
        // If this fails, the list does no harm, and is removed later.
        let _ = std::fs::remove_dir_all(self.list_folder(run));
    }

    fn forget_old_lists(&self) {
        let Ok(entries) = std::fs::read_dir(&self.folder) else {
            return;
        };
        for entry in entries.flatten() {
            let changed = entry.metadata().and_then(|metadata| metadata.modified()).ok();
            let age = changed.and_then(|at| std::time::SystemTime::from(clock::now()).duration_since(at).ok());
            let name = entry.file_name();
            let run = name.to_str().and_then(|name| name.strip_prefix(PREFIX));
            let is_list = run.is_some_and(|run| run.parse::<RunId>().is_ok());
            if is_list && age.is_some_and(|age| age > OLD) {
                let _ = std::fs::remove_dir_all(entry.path());
            }
        }
    }

    fn source(&self, backup: &str, what: &str) -> Result<BackupDatabase, CallError> {
        let kept = self.kept(backup, what)?;
        let plain = self.plain(&kept)?;
        let stored = DatabasePart::open(plain.path()).map_err(|damage| unreadable(plain.path(), damage))?;
        Ok(BackupDatabase { stored, _plain: plain })
    }
}

/// The database of a backup. It can be read as long as this value exists.
struct BackupDatabase {
    stored: DatabasePart,
    _plain: super::Plain,
}

/// The member that gets the requests.
#[derive(Clone, Copy)]
struct AskedMember<'a> {
    etcd: &'a Etcd,
    endpoint: &'a str,
    bound: Duration,
    watch: &'a dyn Watch,
}

impl AskedMember<'_> {
    async fn ask(self, op: &EtcdOp) -> Result<EtcdAnswer, CallError> {
        self.etcd.perform(self.endpoint, op, self.bound, self.watch).await
    }

    /// Those of these keys that the cluster has at a revision; 0 is the latest one.
    async fn read(self, keys: Vec<Vec<u8>>, revision: u64, values: bool) -> Result<Vec<KeySeen>, CallError> {
        match self.ask(&EtcdOp::ReadKeys { keys, revision, values }).await? {
            EtcdAnswer::Keys { keys, .. } => Ok(keys),
            _ => Err(self.unexpected_answer("read keys")),
        }
    }

    /// An answer that does not fit the question.
    fn unexpected_answer(self, what: &str) -> CallError {
        CallError::new(Fault::Garbage, what, self.endpoint, "an answer of another kind")
    }
}
