//! Reads the copies of the data directory that `kubeadm upgrade` leaves on a node.

use jiff::Timestamp;

use super::{HostQuery, Op};
use crate::op::DataDirState;

/// The name of such a copy starts with this, and ends with the time of the upgrade.
pub const NAME_PREFIX: &str = "kubeadm-backup-etcd-";

#[derive(Clone, Debug, PartialEq)]
pub struct UpgradeBackups {
    /// Only directories whose path starts with this are read.
    pub prefix: String,
}

impl UpgradeBackups {
    /// All copies in kubeadm's own directory.
    pub fn all() -> Self {
        Self { prefix: format!("/etc/kubernetes/tmp/{NAME_PREFIX}") }
    }
}

impl Op for UpgradeBackups {
    fn description(&self) -> String {
        "read the backups of kubeadm upgrade".to_owned()
    }
}

/// Returns the backups newest first, up to the first one with an intact database.
impl HostQuery for UpgradeBackups {
    type Response = Vec<UpgradeBackup>;
}

/// One copy of the data directory.
#[derive(Clone, Debug, PartialEq)]
pub struct UpgradeBackup {
    /// The directory that kubeadm created.
    pub path: String,
    /// The database file in it.
    pub database: String,
    pub taken: Timestamp,
    pub data_dir: DataDirState,
}

impl UpgradeBackup {
    /// Whether no damage was found in the database. kubeadm copies it while etcd runs, so it may be torn.
    pub fn is_usable(&self) -> bool {
        self.data_dir.database_intact || self.data_dir.unread_reason.is_some()
    }

    /// The name that it gets in the backup store.
    pub fn store_name(&self, host: &str) -> String {
        let directory = self.path.rsplit('/').next().unwrap_or_default();
        crate::base::files::sanitize_file_name(&format!("{directory}-{host}"))
    }
}
