//! How a Kubernetes object in a list is written, and what happens if a controller gets to its key first.

use serde::{Deserialize, Serialize};

use crate::etcd_files::kubernetes::{Edition, Encryption, Object, REGISTRY};

/// The default is the handling of any other key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Handling {
    /// The UID of the live object at the time of the comparison.
    pub(super) uid: Option<String>,
    /// The live value was encrypted.
    pub(super) encrypted: bool,
    /// The write proceeds after a change if the live object still has that UID.
    pub(super) follow: bool,
    /// With `follow`, the write proceeds only if no user has edited the object since it had this edition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) edition: Option<Edition>,
    pub(super) on_change: OnChange,
    /// The write starts a new transaction, after this many seconds.
    pub(super) wait: Option<u64>,
    /// The write belongs in the same transaction as the previous write.
    pub(super) joined: bool,
    /// The object is written without its owner references. A later entry has the whole value.
    pub(super) reserve: bool,
    /// The object must still exist a few seconds after the last write.
    pub(super) verify: bool,
    /// The key of its owner, if that owner is in the backup but not in the cluster.
    pub(super) missing_owner: Option<String>,
}

/// The reaction to a key that changed after the comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OnChange {
    /// Skip the key and report it.
    #[default]
    Skip,
    /// Skip the key and all later keys, which would be deleted without it.
    Stop,
    /// Keep the replacement that a controller created.
    Accept,
    /// Overwrite the default object that a controller created.
    Overwrite,
}

impl Handling {
    /// Records which object the live value of `key` is.
    pub(super) fn of_live(key: &[u8], value: &[u8]) -> Self {
        if !key.starts_with(REGISTRY.as_bytes()) {
            return Self::default();
        }
        Self { uid: uid_of(value), encrypted: Encryption::of(value).is_some(), ..Self::default() }
    }

    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// `None`: the value is not a readable Kubernetes object.
pub(super) fn uid_of(value: &[u8]) -> Option<String> {
    Object::parse(value).map(|object| object.metadata.uid).filter(|uid| !uid.is_empty())
}
