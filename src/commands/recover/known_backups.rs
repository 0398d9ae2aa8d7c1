//! The backups that can tell what the cluster was, before there is a connection to it.

use tokio::task::block_in_place;

use super::off_site::parse_backup_name;
use crate::backup_list::chain::split_revision;
use crate::backup_list::{BackupList, StoredBackup};
use crate::cluster::description::ClusterDescription;
use crate::procedures::backup::off_site_choice::add_copies;
use crate::procedures::backup::store::BackupStore;
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::RestoreSource;
use crate::session::backups::{find_named_backup, read_backup_list};
use crate::session::last_known::remembered::load_lineage;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// Each list starts with the backup that the method would restore. The others follow, newest first.
pub(super) struct KnownBackups<'a> {
    context: &'a Context,
    settings: &'a Settings,
    method: &'a Method,
    pub(super) store: BackupStore,
}

impl<'a> KnownBackups<'a> {
    /// `None`: the cluster has no backup store.
    pub(super) fn open(context: &'a Context, settings: &'a Settings, method: &'a Method) -> Option<Self> {
        Some(Self { context, settings, method, store: BackupStore::for_cluster(&settings.cluster)? })
    }

    pub(super) fn list_local(&self) -> Result<Vec<StoredBackup>, Failure> {
        Ok(self.put_chosen_first(read_backup_list(&self.settings.cluster)?))
    }

    /// With the off-site copies. A bucket that cannot be listed causes a warning, because the other backups may suffice.
    pub(super) async fn list_all(&self) -> Result<Vec<StoredBackup>, Failure> {
        let mut all = read_backup_list(&self.settings.cluster)?;
        let copies = Box::pin(self.store.copies(self.settings.query_timeout().0)).await;
        for error in add_copies(&mut all, copies).listing_errors {
            self.context.ui.warn_once(&error);
        }
        Ok(self.put_chosen_first(all))
    }

    /// The first of these backups that has a readable description.
    pub(super) async fn find_described(&self, backups: &[StoredBackup]) -> Option<(StoredBackup, ClusterDescription)> {
        for backup in backups.iter().filter(|backup| backup.manifest.attachments.description.is_some()) {
            match Box::pin(self.store.read_description(backup)).await {
                Ok(description) => return Some((backup.clone(), description)),
                Err(error) => self.context.ui.warn_once(&error.to_string()),
            }
        }
        None
    }

    fn put_chosen_first(&self, list: BackupList) -> Vec<StoredBackup> {
        let chosen = self.find_chosen(&list);
        let mut backups = list.backups;
        if let Some(chosen) = chosen {
            backups.retain(|backup| backup.path != chosen.path);
            backups.insert(0, chosen);
        }
        backups
    }

    /// The restore itself reports a backup that is missing or unreadable.
    fn find_chosen(&self, list: &BackupList) -> Option<StoredBackup> {
        let cluster = &self.settings.cluster;
        match self.method {
            Method::Backup(RestoreSource::Named(name)) => {
                let base = || list.find(split_revision(name)?.0);
                find_named_backup(&cluster.name, list, name).ok().or_else(base).cloned()
            }
            Method::Backup(RestoreSource::Url(url)) => list.find(parse_backup_name(url)).cloned(),
            Method::Backup(RestoreSource::File(path)) => {
                block_in_place(|| self.store.open_file(&path.to_string_lossy())).ok()
            }
            _ => list.default_for_restore(&load_lineage(list, cluster), self.context.now()).cloned(),
        }
    }
}
