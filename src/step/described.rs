//! What a backup says about the hosts of its cluster.

use crate::backup_list::StoredBackup;
use crate::base::printable::escape_line;
use crate::cluster::description::{ClusterDescription, HostDescription};
use crate::etcd_files::host_files::FileListing;
use crate::op::{BackupStoreOp, Observations, Query};

/// A backup that describes at least one host.
#[derive(Clone, Copy)]
pub struct Described<'a> {
    pub backup: &'a StoredBackup,
    pub cluster: &'a ClusterDescription,
    observations: &'a Observations,
}

/// The described host that a blank host is set up like.
#[derive(Clone, Copy)]
pub struct Predecessor<'a> {
    pub name: &'a str,
    pub description: &'a HostDescription,
}

impl<'a> Described<'a> {
    /// An unreadable description counts as none. The plan then names the failed query, and warns of the defaults.
    pub fn find(observations: &'a Observations, backup: &str) -> Option<Self> {
        let backup = observations.backup_list().ok()?.find(backup)?;
        backup.manifest.attachments.description.as_ref()?;

        let query = Query::BackupStore(BackupStoreOp::ReadDescription(Box::new(backup.clone())));
        let cluster: &ClusterDescription = observations.read(&query).ok()?;
        cluster.list_hosts_with_settings().next()?;
        Some(Self { backup, cluster, observations })
    }

    pub fn name(&self) -> &'a str {
        &self.backup.manifest.name
    }

    /// The host of the same name, or else the one with the newest description.
    pub fn find_predecessor(&self, host: &str) -> Predecessor<'a> {
        let hosts = self.cluster.list_hosts_with_settings();
        let best = hosts.min_by_key(|(name, description)| (*name != host, std::cmp::Reverse(description.at)));
        let (name, description) = best.expect("`find` requires a host with settings");
        Predecessor { name, description }
    }

    /// `None` if the backup has no host files, or if they cannot be decrypted. The plan names that failure.
    pub fn list_files(&self) -> Option<&'a FileListing> {
        self.backup.manifest.attachments.files.as_ref()?;
        self.observations.read(&Query::BackupStore(BackupStoreOp::ListHostFiles(Box::new(self.backup.clone())))).ok()
    }
}

impl<'a> Predecessor<'a> {
    /// The files of the keys that sign and verify its JWTs.
    pub fn list_token_keys(&self) -> Vec<&'a str> {
        let options = self.description.setting("auth-token").unwrap_or_default().split(',');
        options.filter_map(|option| Some(option.split_once("-key=")?.1)).collect()
    }

    /// Names it as the origin of the settings of `host`. The date is shown if the backup could not inspect it.
    pub fn describe_origin(&self, host: &str, backup: &StoredBackup) -> String {
        let mut origin = "the backup".to_owned();
        if self.name != host {
            origin = format!("{} in the backup", escape_line(self.name));
        }
        if backup.manifest.taken.duration_since(self.description.at).as_mins() >= 10 {
            origin += &self.description.at.strftime(" (as of %b %-d %Y %H:%M UTC)").to_string();
        }
        origin
    }
}
