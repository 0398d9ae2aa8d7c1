//! Finds newer backups that the selected inventory hides: in the stores of other inventories, and in the default store.

use std::path::PathBuf;

use super::remembered::last_known;
use super::settings::{ProcessEnv, Settings, load_others};
use super::{Context, Failure};
use crate::base::clock::rfc3339;
use crate::base::quote::quote;
use crate::cluster::host::{Backups, ClusterConfig};
use crate::etcd_files::off_site::newest_first;
use crate::etcd_files::{BackupList, StoredBackup};
use crate::procedures::backup::other_stores::{KnownBackups, find_newer, is_same_cluster};
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT, list};

/// A cluster entry with a store or bucket that the selected entry does not have.
struct OtherStore {
    /// `None`: the account's default store.
    inventory: Option<PathBuf>,
    cluster: ClusterConfig,
}

/// Also returns the errors of the inventories that cannot be read.
fn find_stores(surroundings: &ProcessEnv, settings: &Settings) -> (Vec<OtherStore>, Vec<Failure>) {
    let own = &settings.cluster;
    let mut stores = Vec::new();
    let mut failures = Vec::new();
    if own.name == crate::playground::layout::CLUSTER
        && settings.file.as_ref().map(PathBuf::from) == surroundings.playground
    {
        return (stores, failures);
    }

    for loaded in load_others(settings.file.as_deref(), surroundings) {
        match loaded {
            Ok(loaded) => {
                failures.extend(loaded.invalid_entries_error(surroundings));
                for entry in loaded.inventory.clusters {
                    stores.push(OtherStore { inventory: loaded.file.clone(), cluster: entry.config });
                }
            }
            Err(failure) => failures.push(failure),
        }
    }
    stores.push(OtherStore { inventory: None, cluster: ClusterConfig { backups: Backups::default(), ..own.clone() } });

    let locate = |cluster: &ClusterConfig| std::path::absolute(cluster.backup_store_dir()?).ok();
    stores.retain_mut(|OtherStore { cluster, .. }| {
        // The credentials of unrelated clusters are not used.
        let has_same_name = own.name == cluster.name;
        let is_same = is_same_cluster(own, cluster);
        let is_own = |to: &str| has_same_name && own.backups.copies.iter().any(|place| place.to == to);
        cluster.backups.copies.retain(|place| (has_same_name || is_same) && !is_own(&place.to));
        cluster.backups.store.get_or_insert_with(|| surroundings.backups.clone());
        locate(cluster) != locate(own) || !cluster.backups.copies.is_empty()
    });
    (stores, failures)
}

/// Warns if the inventory was found by default, and hides an entry of the same cluster with other backups.
pub(super) fn warn_of_hidden_inventory(context: &Context, settings: &Settings) {
    let surroundings = context.process_env();
    let is_named = context.global.config.is_some() || surroundings.environment.get("ETCDOPS_CONFIG").is_some();
    let Some(used) = settings.file.as_ref().filter(|_| !is_named && !context.ui.options.quiet) else { return };
    for other in find_stores(&surroundings, settings).0 {
        if let Some(hidden) = other.inventory.filter(|_| is_same_cluster(&settings.cluster, &other.cluster)) {
            let hidden = hidden.display();
            let name = &settings.cluster.name;
            context.ui.warn(&format!("{used} hides {hidden}, which stores the backups of {name} elsewhere"));
        }
    }
}

/// The local and off-site backups of an entry, and the errors of the locations that cannot be listed.
async fn list_backups(cluster: &ClusterConfig) -> (BackupList, Vec<String>) {
    let mut all = BackupList::default();
    let mut errors = Vec::new();
    let Some(store) = BackupStore::for_cluster(cluster) else { return (all, errors) };
    let read = |store: &BackupStore| list(store.directory()).map_err(|error| error.to_string());
    let local = match store.clone().unless_hung(STORE_TIMEOUT, read) {
        Ok(local) => local,
        Err(hung) => return (all, vec![hung]),
    };
    let copies = Box::pin(store.copies(STORE_TIMEOUT)).await.into_iter();
    let copies = copies.map(|place| place.found.map_err(|reason| format!("{}: {reason}", place.to)));
    for listed in std::iter::once(local).chain(copies) {
        match listed {
            Ok(found) => all.backups.extend(found.backups),
            Err(reason) => errors.push(reason),
        }
    }
    newest_first(&mut all.backups);
    (all, errors)
}

/// Finds the newest backup in another store, if it is newer than all of the selected inventory's backups. Warns about
/// stores that cannot be searched.
async fn find_hidden_backup(context: &Context, settings: &Settings) -> Option<(OtherStore, StoredBackup)> {
    let cluster = &settings.cluster;
    let warn = |reason: &str| context.ui.warn(&format!("newer backups may exist elsewhere: {reason}"));
    let (stores, failures) = find_stores(&context.process_env(), settings);
    for failure in failures {
        warn(&failure.message);
    }

    let mut listed = Vec::new();
    for other in stores {
        let (backup_list, errors) = list_backups(&other.cluster).await;
        let is_related = other.cluster.name == cluster.name || is_same_cluster(cluster, &other.cluster);
        if is_related && other.inventory.is_some() {
            for reason in &errors {
                warn(reason);
            }
        }
        if !backup_list.backups.is_empty() {
            listed.push((other, backup_list));
        }
    }
    if listed.is_empty() {
        return None;
    }

    let own = list_backups(cluster).await.0;
    let known = last_known(&cluster.name);
    let newer = listed.into_iter().filter_map(|(other, backup_list)| {
        let theirs = KnownBackups { cluster: &other.cluster, backup_list: &backup_list };
        let backup = find_newer(KnownBackups { cluster, backup_list: &own }, theirs, &known, context.now())?.clone();
        Some((other, backup))
    });
    newer.min_by_key(|(_, backup)| std::cmp::Reverse(backup.manifest.taken))
}

impl OtherStore {
    fn describe(&self, backup: &StoredBackup) -> String {
        let store = match &self.inventory {
            Some(file) => format!("the inventory {}", file.display()),
            None => "your default backup store".to_owned(),
        };
        format!("{store} has a newer backup, {} (taken {})", backup.manifest.name, rfc3339(backup.manifest.taken))
    }

    fn hint(&self, backup: &StoredBackup) -> String {
        match &self.inventory {
            Some(file) => format!(
                "to use it, repeat this command with --config {} --cluster {}",
                quote(&file.to_string_lossy()),
                quote(&self.cluster.name)
            ),
            None => {
                format!("to import it: etcdops backups add {} --name {}", quote(&backup.path), backup.manifest.name)
            }
        }
    }
}

/// For commands that only read the newest backup, or that let the operator choose.
pub(crate) async fn warn_of_newer(context: &Context, settings: &Settings) {
    if let Some((other, backup)) = Box::pin(find_hidden_backup(context, settings)).await {
        context.ui.warn(&other.describe(&backup));
        context.ui.hint(&other.hint(&backup));
    }
}

/// For commands that restore a backup which the operator has not named.
pub(crate) async fn refuse_if_newer(context: &Context, settings: &Settings) -> Result<(), Failure> {
    let Some((other, backup)) = Box::pin(find_hidden_backup(context, settings)).await else { return Ok(()) };
    Err(Failure::refused(format!("cannot select a backup: {}", other.describe(&backup)))
        .cause("nothing was changed")
        .hint(format!("{}\nor name an older backup: etcdops recover --from-backup NAME", other.hint(&backup))))
}
