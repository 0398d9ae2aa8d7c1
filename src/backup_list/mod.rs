//! The backups of one cluster, and the rules that compare them: which is the newest, which belong to the cluster,
//! and which have an off-site copy.

pub mod chain;
pub mod follower;
pub mod lineage;
mod newest;
pub mod off_site;
mod passed_over;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::base::id::RunId;
use crate::cluster::member::Id;
use crate::etcd_files::manifest::{Extracted, Manifest};

use self::chain::Chain;
pub use lineage::Lineage;

/// A backup and its path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBackup {
    #[serde(flatten)]
    pub manifest: Manifest,
    /// The file on the bastion.
    pub path: String,
    /// The reason why it cannot be decrypted here. Only set if this one backup was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecryptable: Option<String>,
    /// How far the changes go that a follower has stored next to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain: Option<Chain>,
    /// The backup is only expected, for a plan that is shown before it exists. Its keys can be neither read nor counted.
    #[serde(skip)]
    pub is_forecast: bool,
    #[serde(skip)]
    pub protection: Option<Protection>,
}

/// Why retention keeps a backup regardless of its rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Protection {
    /// This unfinished run needs it.
    Pinned(RunId),
    /// Another process has selected it, for example for a plan that awaits confirmation.
    InUse,
    /// This account cannot delete it. An attempt would fail every scheduled backup.
    WriteProtected,
    /// Its manifest names another cluster, so it does not count toward any rule either.
    OtherCluster,
}

impl StoredBackup {
    pub fn new(manifest: Manifest, path: String) -> Self {
        Self { manifest, path, undecryptable: None, chain: None, is_forecast: false, protection: None }
    }
}

/// Everything that the backup store has of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupList {
    /// The latest date first.
    pub backups: Vec<StoredBackup>,
    /// Directories whose manifest cannot be read, with the reason.
    pub broken: Vec<(String, String)>,
}

impl BackupList {
    pub fn find(&self, name: &str) -> Option<&StoredBackup> {
        self.backups.iter().find(|backup| backup.manifest.name == name)
    }

    /// For many lookups, each of which would otherwise scan the list.
    pub fn collect_names(&self) -> BTreeSet<&str> {
        self.backups.iter().map(|backup| backup.manifest.name.as_str()).collect()
    }

    /// The backups without history snapshots and copies as of a revision, the newest first.
    pub fn regular(&self) -> impl DoubleEndedIterator<Item = &StoredBackup> {
        self.backups.iter().filter(|backup| backup.manifest.is_regular())
    }

    /// The database that was extracted from this backup.
    pub fn find_extracted_from(&self, name: &str) -> Option<&StoredBackup> {
        self.find_good_copy(name, |extracted| {
            !extracted.logical && extracted.rewound.is_none() && extracted.replayed.is_none()
        })
    }

    /// The copy of this backup that was rewritten for every version of etcd.
    pub fn find_rewritten_from(&self, name: &str) -> Option<&StoredBackup> {
        self.find_good_copy(name, |extracted| extracted.logical)
    }

    /// The copy of this backup with authentication disabled.
    pub fn find_copy_without_auth(&self, name: &str) -> Option<&StoredBackup> {
        self.find_good_copy(name, |extracted| extracted.auth_disabled)
    }

    fn find_good_copy(&self, source_name: &str, is_wanted: impl Fn(&Extracted) -> bool) -> Option<&StoredBackup> {
        self.backups.iter().find(|backup| {
            let extracted = backup.manifest.extracted.as_ref();
            let is_copy = extracted.is_some_and(|extracted| extracted.from == source_name && is_wanted(extracted));
            is_copy && backup.manifest.is_good()
        })
    }
}

/// The live backups that a run takes before it applies the retention rules.
#[derive(Clone, Copy, Debug)]
pub struct Upcoming {
    pub count: usize,
    pub taken: Timestamp,
    pub cluster_id: Option<Id>,
    /// The current revision of the cluster, if it is known.
    pub revision: Option<u64>,
}

#[cfg(test)]
pub(crate) mod samples;
