//! `etcdops backups extract` and `salvage`: a new backup from a data directory, or from damaged data on this machine.

use std::path::Path;

use super::{BackupCommands, nothing_added_hint};
use crate::base::files::sanitize_file_name;
use crate::base::hint::{Hint, etcdops};
use crate::etcd_files::packing::suggest_unpack_command;
use crate::op::backup_store::{DamagedData, Salvage};
use crate::op::{BackupStoreOp, BackupStoreResponse};
use crate::procedures::backup::store::is_path;
use crate::session::backups::import::derive_backup_name;
use crate::session::backups::reader::BackupReader;
use crate::session::{Exit, Failure};
use crate::ui::backups_view;

impl BackupCommands<'_> {
    pub(super) async fn extract(&self, from: &str, name: Option<&str>) -> Result<Exit, Failure> {
        let from = BackupReader::for_cluster(self.context, self.settings.clone()).find(Some(from))?.manifest;
        let stem = if is_path(&from.name) { derive_backup_name(Path::new(&from.name)) } else { from.name.clone() };
        let name = name.map_or_else(|| sanitize_file_name(&format!("{stem}-db")), str::to_owned);

        let op = BackupStoreOp::Extract { from: from.name.clone(), name };
        let exit = self.derive(op, &from.name, nothing_added_hint()).await?;
        if from.v2_data {
            let text = format!("the new backup has no v2 data. To recover v2 data, restore backup {}", from.name);
            self.context.ui.warn(&text);
        }
        Ok(exit)
    }

    pub(super) async fn salvage(&self, path: &Path, log: Option<&Path>, name: Option<&str>) -> Result<Exit, Failure> {
        let name =
            name.map_or_else(|| sanitize_file_name(&format!("{}-salvaged", derive_backup_name(path))), str::to_owned);
        let store = if path.exists() { None } else { self.list_backups().await.ok() };
        let stored = store.as_ref().and_then(|store| store.find(path.to_str()?));
        let data = stored.map_or_else(|| path.display().to_string(), |backup| backup.path.clone());
        let source = stored.map_or_default(|backup| backup.manifest.source.clone());
        let from =
            vec![DamagedData { host: None, data: data.clone(), wal_dir: log.map(|log| log.display().to_string()) }];
        let salvage = Salvage { name, from, replay: false, etcd_hosts: Vec::new(), source, run: None, step: None };
        let unpack = suggest_unpack_command(path, etcdops("backups salvage"));
        self.derive(BackupStoreOp::Salvage(salvage), &data, unpack.unwrap_or_else(nothing_added_hint)).await
    }

    /// Creates the new backup, and reports what it lacks.
    async fn derive(&self, op: BackupStoreOp, from: &str, error_hint: Hint) -> Result<Exit, Failure> {
        let ui = &self.context.ui;
        ui.set_status(Some(&format!("Reading {from}")));
        let made =
            self.perform(op).await.map_err(|error| Failure::from_error(Exit::Refused, &error).hint(error_hint))?;
        ui.set_status(None);
        let BackupStoreResponse::Found(Some(made)) = made else {
            return Err(Failure::bug("the backup store did not return the new backup"));
        };

        if ui.is_json() {
            ui.json(&made);
            return Ok(Exit::Done);
        }

        ui.info(&backups_view::render_verified(&made));
        if let Some(reason) = made.manifest.replay_error() {
            ui.warn(&format!("no etcd could apply the WAL: {reason}"));
        }
        match made.manifest.describe_shortcomings() {
            Some(lacks) => ui.warn(&lacks),
            None => ui.info("The backup contains every write in the WAL."),
        }

        // Without a cluster, no other command finds the backup by its name.
        let source = if self.settings.is_standalone() { &made.path } else { &made.manifest.name };
        ui.hint(etcdops("recover").arg("--from-backup").arg(source));
        Ok(Exit::Done)
    }
}
