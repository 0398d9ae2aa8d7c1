//! Finds and opens the backups that a command reads: by name in the backup store, or by path without any inventory.

use std::path::Path;
use std::sync::OnceLock;

use tokio::task::block_in_place;

use super::import::{report_selected_backup, suggest_import_fix};
use super::point::{Point, choose_base, find_revision, wait_for_follower, warn_of_mismatch};
use super::{find_named_backup, read_backup, read_backup_list, revision, select_backup, warn_of_suspicion};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::hint::{Hint, etcdops};
use crate::base::moment::Moment;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::{Damage, Manifest};
use crate::op::CallError;
use crate::procedures::backup::store::{BackupStore, is_path};
use crate::session::backups::other_stores;
use crate::session::settings::{Settings, resolve};
use crate::session::{Context, Exit, Failure};
use crate::ui::Ui;

pub(crate) struct BackupReader<'a> {
    pub(crate) context: &'a Context,
    /// Reading only files needs no cluster.
    pub(crate) settings: Option<Settings>,
    /// Read on first use, because a backup that is named in full needs no list.
    backup_list: OnceLock<BackupList>,
    file_store: BackupStore,
}

/// The name as a path, unless it names a backup in the store. A path always has a slash.
pub(crate) fn resolve_file_path(backup_list: &BackupList, name: &str) -> Option<String> {
    if is_path(name) {
        return Some(name.to_owned());
    }
    (Path::new(name).exists() && find_named_backup("", backup_list, name).is_err()).then(|| format!("./{name}"))
}

/// The error for a path that cannot be read as a backup.
pub(crate) fn unusable_file_error(path: &str, error: &CallError) -> Failure {
    if !Path::new(path).exists() {
        return Failure::usage(format!("file {path} not found"))
            .hint(Hint::when("check the path, or list the backups", etcdops("backups list")));
    }
    let failure = Failure::refused(format!("cannot {}", error.operation)).cause(&error.message);
    match suggest_import_fix(Path::new(path), error, etcdops("backups verify")) {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

/// Says what the operator must know about a backup that is read by its path.
pub(crate) fn report_backup_file(ui: &Ui, manifest: &Manifest) {
    report_selected_backup(ui, manifest);
    for warning in manifest.describe_suspicion().into_iter().chain(manifest.source.origin.list_omissions()) {
        ui.warn(&warning);
    }
}

pub(crate) fn unreadable_backup_error(name: &str, damage: &Damage) -> Failure {
    Failure::refused(format!("cannot read backup {name}: {damage}")).hint(etcdops("backups verify").arg(name))
}

/// Refuses a backup whose keys cannot be read, because it has no v3 store.
pub(crate) fn require_v3_data(backup: &StoredBackup) -> Result<(), Failure> {
    let name = &backup.manifest.name;
    if !backup.manifest.omits_v3_data() {
        return Ok(());
    }

    Err(Failure::refused(format!("cannot read backup {name}: it has no v3 keys"))
        .cause("`etcdctl backup` omits them without --with-v3.")
        .hint(Hint::when("to see whether it has v2 data", etcdops("backups show").arg(name))))
}

impl<'a> BackupReader<'a> {
    /// `names` are the backups to read. `None` stands for the newest.
    pub(crate) async fn new(context: &'a Context, names: &[Option<&str>]) -> Result<Self, Failure> {
        let is_file =
            |name: Option<&str>| name.is_some_and(|name| resolve_file_path(&BackupList::default(), name).is_some());
        if !names.iter().copied().all(is_file) {
            let settings = context.local_settings().await?;
            if names.contains(&None) {
                other_stores::warn_of_newer_backup(context, &settings).await;
            }
            return Ok(Self::for_cluster(context, settings));
        }

        // An inventory is optional. It may name the private key.
        let settings = resolve(&context.global, &context.process_env()).await;
        if let Some(failure) = settings.as_ref().err().filter(|failure| failure.no_cluster.is_none()) {
            context.ui.warn(&format!("ignoring the configuration: {}", failure.message));
            context.ui.hint(Hint::when("to see the errors", etcdops("config check")));
        }
        let settings = settings.ok();

        let may_name_stored_backup = names.iter().flatten().any(|name| !is_path(name));
        let backup_list = settings
            .as_ref()
            .filter(|_| may_name_stored_backup)
            .and_then(|settings| read_backup_list(&settings.cluster).ok());
        Ok(Self::from_parts(context, settings, backup_list.unwrap_or_default().into()))
    }

    pub(crate) fn for_cluster(context: &'a Context, settings: Settings) -> Self {
        Self::from_parts(context, Some(settings), OnceLock::new())
    }

    fn from_parts(context: &'a Context, settings: Option<Settings>, backup_list: OnceLock<BackupList>) -> Self {
        let file_store = match settings.as_ref().map(|settings| &settings.cluster) {
            Some(cluster) => BackupStore::for_files(cluster.backups.encrypt.identity.clone(), cluster.tools.clone()),
            None => BackupStore::for_files(context.given_identity(), None),
        };
        Self { context, settings, backup_list, file_store }
    }

    /// The cluster's settings. They exist if any name was not that of a file.
    pub(crate) fn settings(&self) -> Result<&Settings, Failure> {
        self.settings.as_ref().ok_or_else(|| Failure::usage("no cluster is configured").hint(etcdops("init")))
    }

    pub(crate) fn backup_list(&self) -> Result<&BackupList, Failure> {
        if let Some(backup_list) = self.backup_list.get() {
            return Ok(backup_list);
        }
        let backup_list = read_backup_list(&self.settings()?.cluster)?;
        Ok(self.backup_list.get_or_init(|| backup_list))
    }

    /// The stored backup with exactly this name, as it is now.
    pub(crate) fn read_stored(&self, name: &str) -> Option<StoredBackup> {
        read_backup(&self.settings.as_ref()?.cluster, name)
    }

    /// The name as a path, unless it names a backup in the store.
    pub(crate) fn resolve_file_path(&self, name: &str) -> Result<Option<String>, Failure> {
        if is_path(name) {
            return Ok(Some(name.to_owned()));
        }
        if !Path::new(name).exists() {
            return Ok(None);
        }
        Ok(resolve_file_path(self.backup_list()?, name))
    }

    pub(crate) fn cluster_name(&self) -> &str {
        self.settings.as_ref().map_or("", |settings| &settings.cluster.name)
    }

    /// The backup store that has the backup with this name or path.
    pub(crate) fn backup_store(&self, name: &str) -> BackupStore {
        let settings = self.settings.as_ref().filter(|_| !is_path(name));
        settings
            .and_then(|settings| BackupStore::for_cluster(&settings.cluster))
            .unwrap_or_else(|| self.file_store.clone())
    }

    /// The named backup, or the newest.
    pub(crate) fn find(&self, name: Option<&str>) -> Result<StoredBackup, Failure> {
        let ui = &self.context.ui;
        if let Some(backup) = name.and_then(|name| self.read_stored(name)) {
            warn_of_suspicion(ui, &backup);
            return Ok(backup);
        }
        let Some(path) = name.map(|name| self.resolve_file_path(name)).transpose()?.flatten() else {
            return select_backup(ui, self.cluster_name(), self.backup_list()?, name).cloned();
        };

        ui.set_status(Some(&format!("Verifying {path}")));
        let opened = block_in_place(|| self.file_store.open_file(&path));
        ui.set_status(None);
        let backup = opened.map_err(|error| unusable_file_error(&path, &error))?;
        report_backup_file(ui, &backup.manifest);
        Ok(backup)
    }

    /// The named backup, which must have the point, and the revision of that point. Without a name, the newest backup
    /// that has it.
    pub(crate) async fn find_at(
        &mut self,
        name: Option<&str>,
        point: Option<Point<'_>>,
        backup_flag: &str,
    ) -> Result<(StoredBackup, Option<u64>), Failure> {
        let (backup, revision) = match point {
            None => return Ok((self.find(name)?, None)),
            Some(Point::Revision(revision)) => (self.find_at_revision(name, revision, backup_flag)?, revision),
            Some(Point::Time(at)) => {
                let base = self.find_base(name, at).await?;
                let revision = find_revision(&self.context.ui, &self.backup_store(&base.manifest.name), &base, at)?;
                (base, revision)
            }
        };
        warn_of_mismatch(&self.context.ui, &backup, revision);
        Ok((backup, Some(revision)))
    }

    /// The named backup, or else any, whose chain has this time.
    pub(crate) async fn find_base(&mut self, name: Option<&str>, at: &Moment) -> Result<StoredBackup, Failure> {
        let mut follower = None;
        if let Some(settings) = &self.settings {
            follower = wait_for_follower(&settings.cluster, at.timestamp()).await;
            self.backup_list = read_backup_list(&settings.cluster)?.into();
        }

        let named = name.map(|name| self.find(Some(name))).transpose()?;
        choose_base(self.backup_list()?, follower.as_ref(), named.as_ref(), at).cloned()
    }

    fn find_at_revision(&self, name: Option<&str>, wanted: u64, backup_flag: &str) -> Result<StoredBackup, Failure> {
        let backup = match name {
            Some(_) => self.find(name)?,
            None => {
                let all = self.backup_list()?;
                let newest = all.backups.iter().find(|backup| !backup.manifest.is_altered());
                self.find(newest.map(|newest| revision::choose_backup(all, newest, wanted).manifest.name.as_str()))?
            }
        };

        if !backup.revisions().contains(&wanted) {
            revision::check_available(self.backup_list()?, &backup, wanted, backup_flag)?;
        }
        Ok(backup)
    }

    /// The database of a backup as of a revision or at its last one, decrypted if need be.
    pub(crate) fn open(&self, backup: &StoredBackup, revision: Option<u64>) -> Result<DatabasePart, Failure> {
        let name = &backup.manifest.name;
        require_v3_data(backup)?;
        let in_chain = revision.filter(|revision| backup.needs_chain_for(*revision));
        let backup = &in_chain.map_or_else(|| backup.clone(), |revision| backup.replayed_to(revision));
        let plain =
            self.backup_store(name).plain(backup).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
        let opened = DatabasePart::open(plain.path()).and_then(|database| database.as_of(revision));
        opened.map_err(|damage| unreadable_backup_error(name, &damage))
    }
}
