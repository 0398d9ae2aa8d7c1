//! Tracks off-site copies of backups, and selects those to upload or delete.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{BackupList, StoredBackup};
use crate::base::sort::StableSort;

/// Format of the record of copies.
pub const SENT_SCHEMA: &str = "etcdops/copies/v1";
/// The newest format that is read.
pub const SENT_FORMAT: u32 = 1;

/// Whether the path of a backup is that of an off-site copy.
pub fn is_url(text: &str) -> bool {
    text.starts_with("s3://")
}

/// The last known state of the copies, by place. With it, `health` does not need to query the places.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffSiteRecord {
    pub schema: String,
    #[serde(default)]
    pub places: BTreeMap<String, DestinationRecord>,
}

/// The copies at one place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestinationRecord {
    /// The names of the intact copies.
    pub backups: Vec<String>,
    /// The time at which the newest of them was taken.
    pub newest: Option<Timestamp>,
    /// The last attempt, if it failed.
    pub failed: Option<Failed>,
    /// The names of the copies that the last attempt deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failed {
    pub at: Timestamp,
    pub why: String,
}

impl DestinationRecord {
    /// The state after a successful attempt.
    pub fn of(copies: &[StoredBackup]) -> Self {
        let intact = || copies.iter().filter(|backup| backup.manifest.damage.is_none());
        Self {
            backups: intact().map(|backup| backup.manifest.name.clone()).collect(),
            newest: intact().map(|backup| backup.manifest.taken).max(),
            ..Self::default()
        }
    }
}

/// The copies at a place, or why it could not be queried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffSiteCopies {
    pub to: String,
    pub found: Result<BackupList, String>,
    /// The names of uploads of etcdops that were interrupted long enough ago to be deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub abandoned: Vec<String>,
    /// The newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unusable: Vec<UnusableCopy>,
}

/// A copy of etcdops that cannot be read, for example because it is archived. Retention neither counts nor deletes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusableCopy {
    pub name: String,
    pub why: String,
    /// Without a manifest, the latest time at which its backup can have been taken.
    pub taken: Timestamp,
    /// It is known to be corrupt, so another upload loses nothing.
    pub is_replaceable: bool,
}

/// The names of off-site copies to delete, by place.
pub type Deletions = BTreeMap<String, Vec<String>>;

/// The backups to send to a place, and the copies to remove there, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncPlan {
    /// Verified backups that the rules keep and that have no intact copy there. The newest, which matters most, comes first.
    pub send: Vec<String>,
    /// Copies that the rules no longer keep once those are sent.
    pub remove: Vec<String>,
}

impl SyncPlan {
    /// The expired copies, and the abandoned uploads that are not about to be repeated.
    pub fn deletions(&self, abandoned: &[String]) -> Vec<String> {
        self.remove.iter().chain(abandoned.iter().filter(|name| !self.send.contains(name))).cloned().collect()
    }
}

/// Sorts backups as a backup store lists them.
pub fn sort_newest_first(backups: &mut [StoredBackup]) {
    backups.stable_sort_by(|one, other| {
        (other.manifest.taken, &other.manifest.name).cmp(&(one.manifest.taken, &one.manifest.name))
    });
}
