//! Types for reading individual keys, comparing them with a backup, and restoring them.

use serde::{Deserialize, Serialize};

use crate::base::id::RunId;
use crate::base::secret::Secret;
use crate::etcd_files::keys::Selection;

/// A key as read from a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyState {
    pub key: Vec<u8>,
    /// The revision of its last change.
    pub mod_revision: u64,
    /// `None` in the response to a keys-only request.
    pub content: Option<KeyContent>,
}

/// The parts of a key that only a full read returns. etcd 3.7 serves keys-only requests from its index, which has no leases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyContent {
    pub value: Secret<Vec<u8>>,
    /// The key is attached to a lease, and is deleted when the lease expires.
    pub leased: bool,
}

/// A key to write, or to delete.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyWrite {
    pub key: Vec<u8>,
    /// The expected mod revision, or 0 if the key did not exist.
    pub expected_revision: u64,
    /// `None` deletes the key.
    pub value: Option<Secret<Vec<u8>>>,
    /// The write is refused if the key is attached to a lease.
    pub unless_leased: bool,
    /// The ID of the lease to attach the key to.
    pub lease: Option<i64>,
}

impl KeyWrite {
    /// The number of comparisons that guard the write. etcd counts them against `--max-txn-ops`.
    pub fn comparisons(&self) -> usize {
        1 + usize::from(self.unless_leased)
    }
}

/// A request to compare keys in a backup with the live cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct CompareKeys {
    pub backup: String,
    /// `backup` is the ID of a run, whose undo record is compared.
    pub undo: bool,
    /// Compare the backup as of this revision instead of its last one.
    pub revision: Option<u64>,
    /// Compare only the keys changed by the `history` row with this revision, using their previous values.
    pub change: Option<u64>,
    /// With `change`, also the keys that were written since.
    pub overwrite: bool,
    /// With `change`, only the transaction at that revision instead of its whole row.
    pub single: bool,
    /// The keys that the operator selected.
    pub selection: Selection,
    /// Always interpret escape sequences in the selection.
    pub escaped: bool,
    /// Keys that the backup lacks are to be deleted.
    pub delete_extra: bool,
    /// Include keys that are attached to a lease.
    pub leased: bool,
    /// The client URL of the queried member.
    pub endpoint: String,
    /// The run for which the list of differences is stored.
    pub run: RunId,
}

/// The summary of a comparison. The list of keys can be long, so it is kept in the backup store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysCompared {
    /// The operator's selection, resolved against this backup.
    pub selection: Selection,
    /// The cluster's revision.
    pub revision: u64,
    pub added: u64,
    pub changed: u64,
    pub removed: u64,
    /// The number of selected keys in the backup.
    pub in_backup: u64,
    /// Keys that have the same value already.
    pub unchanged: u64,
    /// Keys that are left out because they belong to a lease, here or in the backup.
    pub leased: u64,
    /// Keys that are left out because a client has written them since the change.
    pub written_since: u64,
    /// The revision of the first transaction that would be reverted only in part.
    pub split_transaction: Option<u64>,
    /// Bytes of the values to write.
    pub bytes: u64,
    /// Some of the keys are Kubernetes objects.
    pub kubernetes: bool,
    /// The missing Kubernetes namespaces that restored objects belong to.
    pub without_namespace: Vec<String>,
    /// The BLAKE3 of the list, in hex.
    pub list_digest: String,
    /// Warnings about the keys that an undo skips or reverts despite updates.
    pub warnings: Vec<String>,
    /// `None`: no value is a readable or an encrypted Kubernetes object.
    pub objects: Option<ObjectFindings>,
}

/// The conflicts between Kubernetes objects and the live cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectFindings {
    /// Namespaces and CRDs, as kubectl names them.
    pub terminating: Vec<String>,
    pub terminating_in_backup: Vec<String>,
    pub unused_encryption_keys: Vec<String>,
    /// One description for each cluster IP or node port that another service has.
    pub taken_addresses: Vec<String>,
    pub warnings: Vec<String>,
}

/// A request to apply the differences that a comparison found.
#[derive(Clone, Debug, PartialEq)]
pub struct RestoreKeys {
    pub backup: String,
    /// `backup` is the ID of a run, whose undo record has the values.
    pub undo: bool,
    pub run: RunId,
    /// The BLAKE3 of the list, in hex.
    pub list_digest: String,
    /// Bytes of the values to write.
    pub bytes: u64,
    /// The client URL of the queried member.
    pub endpoint: String,
}

/// The result of [`RestoreKeys`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeysRestored {
    pub written: u64,
    pub deleted: u64,
    /// Keys that another client has changed since the comparison: they were left as they are.
    pub changed_since: u64,
    /// The names of the first few keys counted in `changed_since`.
    pub names: Vec<String>,
    /// Objects without data of their own, such as pods, that a controller created first.
    pub recreated: u64,
    /// The changed key at which the run stopped, because later keys depend on it.
    pub stopped_at: Option<String>,
    pub deleted_again: DeletedAgain,
}

/// The restored objects that Kubernetes deleted within seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedAgain {
    pub count: u64,
    /// The first keys.
    pub names: Vec<String>,
    /// The keys of their owners that are in the backup but not in the cluster.
    pub missing_owners: Vec<String>,
}
