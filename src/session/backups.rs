//! Finds and reads the backups that a command names.

pub(crate) mod history_snapshot;
pub(crate) mod import;
pub(crate) mod off_site;
pub(crate) mod other_stores;
pub(crate) mod pins;
pub(crate) mod point;
pub(super) mod private_key;
pub(crate) mod reader;
pub(crate) mod revision;
pub(crate) mod selection;

use crate::backup_list::{BackupList, StoredBackup};
use crate::base::hint::{Hint, etcdops};
use crate::base::suggest::closest_match;
use crate::cluster::host::ClusterConfig;
use crate::procedures::backup::store::{find, list};
use crate::session::{Exit, Failure};
use crate::ui::Ui;

/// All backups in the backup store of a cluster; none if it has no backup store.
pub(crate) fn read_backup_list(cluster: &ClusterConfig) -> Result<BackupList, Failure> {
    let found = cluster.backup_store_dir().map_or_else(|| Ok(BackupList::default()), |dir| list(&dir));
    found.map_err(|error| Failure::from_error(Exit::Refused, &error))
}

/// The backup with exactly this name. It reads no other backup, and leaves errors to a caller that then lists them all.
pub(crate) fn read_backup(cluster: &ClusterConfig, name: &str) -> Option<StoredBackup> {
    find(&cluster.backup_store_dir()?, name).ok()?
}

/// Only the named backup if it exists, or else all, among which the name may be a prefix or a typo.
pub(crate) fn read_backups_for(cluster: &ClusterConfig, name: Option<&str>) -> Result<BackupList, Failure> {
    match name.and_then(|name| read_backup(cluster, name)) {
        Some(backup) => Ok(BackupList { backups: vec![backup], broken: Vec::new() }),
        None => read_backup_list(cluster),
    }
}

/// The backup with this name, or with this unique prefix.
pub(crate) fn find_named_backup<'s>(
    cluster: &str,
    backup_list: &'s BackupList,
    name: &str,
) -> Result<&'s StoredBackup, Failure> {
    let mut prefixed = backup_list.backups.iter().filter(|backup| backup.manifest.name.starts_with(name));
    // An empty name may come from a command substitution that has failed.
    let unique_match = prefixed.next().filter(|_| !name.is_empty() && prefixed.next().is_none());
    if let Some(found) = backup_list.find(name).or(unique_match) {
        return Ok(found);
    }

    let failure = unknown_backup_error(cluster, name);
    Err(match closest_match(name, backup_list.backups.iter().map(|backup| backup.manifest.name.as_str())) {
        Some(close) => failure.hint(format!("did you mean `{close}`?")),
        None => failure,
    })
}

/// Suggests no other backup, so that it can be the error of a deletion.
pub(crate) fn unknown_backup_error(cluster: &str, name: &str) -> Failure {
    Failure::usage(format!("backup `{name}` not found in cluster {cluster}")).hint(etcdops("backups list"))
}

/// The named backup, or the newest if none is named.
pub(crate) fn select_backup<'s>(
    ui: &Ui,
    cluster: &str,
    backup_list: &'s BackupList,
    name: Option<&str>,
) -> Result<&'s StoredBackup, Failure> {
    let backup = match name {
        Some(name) => find_named_backup(cluster, backup_list, name)?,
        None => backup_list.last_taken().or(backup_list.backups.first()).ok_or_else(|| no_backups_error(cluster))?,
    };
    warn_of_suspicion(ui, backup);
    Ok(backup)
}

fn warn_of_suspicion(ui: &Ui, backup: &StoredBackup) {
    if let Some(warning) = backup.manifest.describe_suspicion() {
        ui.warn(&warning);
    }
}

pub(crate) fn no_backups_error(cluster: &str) -> Failure {
    Failure::usage(format!("no backups found for cluster {cluster}")).hint(
        Hint::when("take a backup", etcdops("backup"))
            .or(Hint::when("import a snapshot", etcdops("backups add").placeholder("FILE"))),
    )
}
