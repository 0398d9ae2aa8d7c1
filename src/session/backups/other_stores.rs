//! Finds newer backups that the selected inventory hides: in the stores of other inventories, and in the default store.

use std::path::PathBuf;

use crate::backup_list::off_site::sort_newest_first;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::cluster::host::{Backups, ClusterConfig};
use crate::playground::{drill, layout};
use crate::procedures::backup::other_stores::{KnownBackups, find_newer, is_same_cluster};
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT, list};
use crate::session::last_known::remembered::read_last_known_state;
use crate::session::settings::{ProcessEnv, Settings, load_other_inventories};
use crate::session::{Context, Failure};

/// A cluster entry with a store or bucket that the selected entry does not have.
struct OtherStore {
    source: StoreSource,
    cluster: ClusterConfig,
}

enum StoreSource {
    Inventory(PathBuf),
    AccountDefault,
}

#[derive(Default)]
struct StoreSearch {
    stores: Vec<OtherStore>,
    /// The errors of the inventories that cannot be read.
    failures: Vec<Failure>,
}

/// The local and off-site backups of an entry.
#[derive(Default)]
struct BackupListing {
    backup_list: BackupList,
    /// The errors of the locations that cannot be listed.
    errors: Vec<String>,
}

/// A backup in another store that is newer than all of the selected inventory's backups.
struct HiddenBackup {
    store: OtherStore,
    backup: StoredBackup,
}

fn find_other_stores(process_env: &ProcessEnv, settings: &Settings) -> StoreSearch {
    let own = &settings.cluster;
    let is_playground =
        own.name == layout::CLUSTER && settings.file.as_ref().map(PathBuf::from) == process_env.playground;
    let is_rehearsal = process_env.environment.get(drill::VARIABLE).is_some();
    if is_playground || is_rehearsal {
        return StoreSearch::default();
    }

    let mut stores = Vec::new();
    let mut failures = Vec::new();
    for loaded in load_other_inventories(settings.file.as_deref(), process_env) {
        match loaded {
            Ok(loaded) => {
                failures.extend(loaded.invalid_entries_error(process_env));
                for entry in loaded.inventory.clusters {
                    let source = loaded.file.clone().map_or(StoreSource::AccountDefault, StoreSource::Inventory);
                    stores.push(OtherStore { source, cluster: entry.config });
                }
            }
            Err(failure) => failures.push(failure),
        }
    }
    let with_default_store = ClusterConfig { backups: Backups::default(), ..own.clone() };
    stores.push(OtherStore { source: StoreSource::AccountDefault, cluster: with_default_store });

    let locate = |cluster: &ClusterConfig| std::path::absolute(cluster.backup_store_dir()?).ok();
    stores.retain_mut(|OtherStore { cluster, .. }| {
        // The credentials of unrelated clusters are not used.
        let has_same_name = own.name == cluster.name;
        let is_same = is_same_cluster(own, cluster);
        let is_own = |to: &str| has_same_name && own.backups.copies.iter().any(|place| place.to == to);
        cluster.backups.copies.retain(|place| (has_same_name || is_same) && !is_own(&place.to));
        cluster.backups.store.get_or_insert_with(|| process_env.backups.clone());
        locate(cluster) != locate(own) || !cluster.backups.copies.is_empty()
    });
    StoreSearch { stores, failures }
}

/// Warns if the inventory was found by default, and hides an entry of the same cluster with other backups.
pub(in crate::session) fn warn_of_hidden_inventory(context: &Context, settings: &Settings) {
    let process_env = context.process_env();
    let is_named = context.global.config.is_some() || process_env.environment.get("ETCDOPS_CONFIG").is_some();
    let Some(used) = settings.file.as_ref().filter(|_| !is_named && !context.ui.options.quiet) else { return };

    for other in find_other_stores(&process_env, settings).stores {
        if let StoreSource::Inventory(hidden) = &other.source
            && is_same_cluster(&settings.cluster, &other.cluster)
        {
            let hidden = hidden.display();
            let name = &settings.cluster.name;
            context.ui.warn(&format!("{used} hides {hidden}, which stores the backups of {name} elsewhere"));
        }
    }
}

async fn list_backups(cluster: &ClusterConfig) -> BackupListing {
    let Some(store) = BackupStore::for_cluster(cluster) else { return BackupListing::default() };

    let read = |store: &BackupStore| list(store.directory()).map_err(|error| error.to_string());
    let local = match store.clone().unless_hung(STORE_TIMEOUT, read) {
        Ok(local) => local,
        Err(hung) => return BackupListing { errors: vec![hung], ..BackupListing::default() },
    };
    let copies = Box::pin(store.copies(STORE_TIMEOUT)).await.into_iter();
    let copies = copies.map(|place| place.found.map_err(|reason| format!("{}: {reason}", place.to)));

    let mut listing = BackupListing::default();
    for listed in std::iter::once(local).chain(copies) {
        match listed {
            Ok(found) => listing.backup_list.backups.extend(found.backups),
            Err(reason) => listing.errors.push(reason),
        }
    }
    sort_newest_first(&mut listing.backup_list.backups);
    listing
}

/// Finds the newest hidden backup. Warns about stores that cannot be searched.
async fn find_hidden_backup(context: &Context, settings: &Settings) -> Option<HiddenBackup> {
    let cluster = &settings.cluster;
    let warn = |reason: &str| context.ui.warn(&format!("newer backups may exist elsewhere: {reason}"));
    let StoreSearch { stores, failures } = find_other_stores(&context.process_env(), settings);
    for failure in failures {
        warn(&failure.message);
    }

    let mut listed = Vec::new();
    for other in stores {
        let BackupListing { backup_list, errors } = list_backups(&other.cluster).await;
        let is_related = other.cluster.name == cluster.name || is_same_cluster(cluster, &other.cluster);
        if is_related && matches!(other.source, StoreSource::Inventory(_)) {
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

    let own = list_backups(cluster).await.backup_list;
    let known = read_last_known_state(&cluster.name);
    let newer = listed.into_iter().filter_map(|(other, backup_list)| {
        let theirs = KnownBackups { cluster: &other.cluster, backup_list: &backup_list };
        let backup = find_newer(KnownBackups { cluster, backup_list: &own }, theirs, &known, context.now())?.clone();
        Some(HiddenBackup { store: other, backup })
    });
    newer.min_by_key(|hidden| std::cmp::Reverse(hidden.backup.manifest.taken))
}

impl HiddenBackup {
    fn describe(&self) -> String {
        let manifest = &self.backup.manifest;
        let store = match &self.store.source {
            StoreSource::Inventory(file) => format!("the inventory {}", file.display()),
            StoreSource::AccountDefault => "your default backup store".to_owned(),
        };
        format!("{store} has a newer backup, {} (taken {})", manifest.name, rfc3339(manifest.taken))
    }

    fn suggest_use(&self) -> Hint {
        let Self { store, backup } = self;
        match &store.source {
            StoreSource::Inventory(file) => Hint::text(format!(
                "to use it, repeat this command with --config {} --cluster {}",
                quote(&file.to_string_lossy()),
                quote(&store.cluster.name)
            )),
            StoreSource::AccountDefault => Hint::when(
                "to import it",
                etcdops("backups add").arg(&backup.path).args(["--name", &backup.manifest.name]),
            ),
        }
    }
}

/// For commands that only read the newest backup, or that let the operator choose.
pub(crate) async fn warn_of_newer_backup(context: &Context, settings: &Settings) {
    if let Some(hidden) = Box::pin(find_hidden_backup(context, settings)).await {
        context.ui.warn(&hidden.describe());
        context.ui.hint(hidden.suggest_use());
    }
}

/// For commands that restore a backup which the operator has not named.
pub(crate) async fn refuse_if_newer_backup_exists(context: &Context, settings: &Settings) -> Result<(), Failure> {
    let Some(hidden) = Box::pin(find_hidden_backup(context, settings)).await else { return Ok(()) };
    Err(Failure::refused(format!("cannot select a backup: {}", hidden.describe())).cause("nothing was changed").hint(
        hidden
            .suggest_use()
            .or(Hint::when("name an older backup", etcdops("recover").arg("--from-backup").placeholder("NAME"))),
    ))
}
