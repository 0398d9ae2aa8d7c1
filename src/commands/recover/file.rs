//! A backup that is given as a file.

use std::path::Path;

use super::from_backup::Chosen;
use super::{ADDING, Restorer};
use crate::base::quote::quote;
use crate::op::backup_store::Add;
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError};
use crate::session::backups::import::{import_hint, name_after_file};
use crate::session::calls::call_backup_store;
use crate::session::{Exit, Failure};

/// Adds the file to the backup store, which verifies it, unless it is already there or the plan is only shown.
pub(super) async fn locate(restorer: &Restorer<'_>, file: &Path) -> Result<Chosen, Failure> {
    let ui = &restorer.context.ui;
    let shown = file.display().to_string();
    let add = Add { name: name_after_file(file), from: shown.clone(), reuse: true, ..Add::default() };
    let name = if restorer.options.is_dry_run() {
        let (backup, is_stored) = restorer.backup_store()?.preview(&add).map_err(|error| refused(file, &error))?;
        let name = backup.manifest.name.clone();
        if !is_stored && restorer.options.plan_out.is_some() {
            return Err(Failure::refused(format!("cannot save the plan: {shown} is not in the backup store"))
                .cause("nothing was changed")
                .hint(format!(
                    "etcdops backups add {} --name {name}, then repeat this command with --from-backup {name}",
                    quote(&shown)
                )));
        } else if !is_stored {
            ui.info(&format!("{shown} is not in the backup store yet. Without --plan it is added first, as {name}."));
            return Ok(Chosen::Previewed(Box::new(backup)));
        }
        name
    } else {
        let asked = add.name.clone();
        match call_backup_store(restorer.transport, BackupStoreOp::Add(add), ADDING)
            .await
            .map_err(|error| refused(file, &error))?
        {
            BackupStoreResponse::Found(Some(backup)) => backup.manifest.name,
            _ => asked,
        }
    };
    ui.info(&format!("{shown} is in the backup store as {name}."));
    Ok(Chosen::Named(name))
}

fn refused(file: &Path, error: &CallError) -> Failure {
    let hint = "nothing was changed; list the backups with: etcdops backups list";
    let specific_hint = import_hint(file, error, "etcdops recover --from-backup");
    Failure::from_error(Exit::Refused, error).hint(specific_hint.unwrap_or(hint.to_owned()))
}
