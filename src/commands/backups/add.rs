//! `etcdops backups add`: what other tools made becomes a backup.

use super::{AddBackupArgs, BackupCommands, nothing_added_hint};
use crate::base::hint::etcdops;
use crate::op::backup_store::Add;
use crate::op::{BackupStoreOp, BackupStoreResponse};
use crate::session::backups::import::{derive_backup_name, suggest_import_fix};
use crate::session::{Exit, Failure};
use crate::ui::backups_view;

impl BackupCommands<'_> {
    pub(super) async fn add(&self, args: &AddBackupArgs) -> Result<Exit, Failure> {
        let add = Add {
            name: args.name.clone().unwrap_or_else(|| derive_backup_name(&args.file)),
            from: args.file.display().to_string(),
            wal_dir: args.wal_dir.as_ref().map(|dir| dir.display().to_string()),
            v2_backup: args.v2_backup,
            ..Add::default()
        };
        let added = self.perform(BackupStoreOp::Add(add)).await.map_err(|error| {
            let hint = suggest_import_fix(&args.file, &error, etcdops("backups add"));
            Failure::from_error(Exit::Refused, &error).hint(hint.unwrap_or_else(nothing_added_hint))
        })?;

        if let BackupStoreResponse::Found(Some(backup)) = added {
            let ui = &self.context.ui;
            ui.info(&backups_view::render_verified(&backup));
            if let Some(lacks) = backup.manifest.describe_shortcomings() {
                ui.warn(&lacks);
            }
            if backup.manifest.is_cold() {
                let restore = etcdops("recover").args(["--from-backup", &backup.manifest.name]);
                ui.info(&ui.with_cluster_flags(&format!(
                    "The revision and key count exclude the WAL. A restore also applies committed WAL entries.\nTo restore: {restore}"
                )));
            }
        }
        Ok(Exit::Done)
    }
}
