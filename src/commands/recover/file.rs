//! A backup that is given as a file.

use std::path::Path;

use super::from_backup::Chosen;
use super::{BACKUP_TIMEOUT, Restorer};
use crate::backup_list::StoredBackup;
use crate::base::hint::{Hint, etcdops};
use crate::op::backup_store::Add;
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError};
use crate::session::backups::import::{derive_backup_name, report_selected_backup, suggest_import_fix};
use crate::session::connection::calls::call_backup_store;
use crate::session::{Exit, Failure};

/// Adds the file to the backup store, which verifies it, unless it is already there or the plan is only shown.
pub(super) async fn locate(restorer: &Restorer<'_>, file: &Path) -> Result<Chosen, Failure> {
    let ui = &restorer.context.ui;
    let shown = file.display().to_string();
    let add = Add { name: derive_backup_name(file), from: shown.clone(), reuse: true, ..Add::default() };

    let name = if restorer.options.is_dry_run() {
        // The transport keeps the unpacked file, whose keys the plan reads.
        let store = restorer.transport.backup_store().cloned().map_or_else(|| restorer.backup_store(), Ok)?;
        let (backup, is_stored) = store.preview(&add).map_err(|error| refuse_file(file, &error))?;
        report_selected_backup(ui, &backup.manifest);
        if !is_stored {
            return preview_unstored(restorer, &shown, backup);
        }
        backup.manifest.name
    } else {
        let requested_name = add.name.clone();
        let added = call_backup_store(restorer.transport, BackupStoreOp::Add(add), BACKUP_TIMEOUT).await;
        match added.map_err(|error| refuse_file(file, &error))? {
            BackupStoreResponse::Found(Some(backup)) => {
                report_selected_backup(ui, &backup.manifest);
                backup.manifest.name
            }
            _ => requested_name,
        }
    };

    ui.info(&format!("{shown} is in the backup store as {name}."));
    Ok(Chosen::Named(name))
}

/// A plan can be shown for a file that is not in the backup store, but it cannot be saved.
fn preview_unstored(restorer: &Restorer<'_>, shown: &str, backup: StoredBackup) -> Result<Chosen, Failure> {
    let name = &backup.manifest.name;
    if restorer.options.plan_out.is_some() {
        return Err(Failure::refused(format!("cannot save the plan: {shown} is not in the backup store"))
            .cause("nothing was changed")
            .hint(
                etcdops("backups add").args([shown, "--name", name])
                    + format!(", then repeat this command with --from-backup {name}"),
            ));
    }

    let ui = &restorer.context.ui;
    ui.info(&format!("{shown} is not in the backup store yet. Without --plan it is added first, as {name}."));
    Ok(Chosen::Previewed(Box::new(backup)))
}

fn refuse_file(file: &Path, error: &CallError) -> Failure {
    let list_backups = || Hint::when("nothing was changed; list the backups with", etcdops("backups list"));
    let specific_hint = suggest_import_fix(file, error, etcdops("recover").arg("--from-backup"));
    Failure::from_error(Exit::Refused, error).hint(specific_hint.unwrap_or_else(list_backups))
}
