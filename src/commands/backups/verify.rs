//! `etcdops backups verify`: reads backups again, and reports the result.

use std::path::Path;

use serde_json::json;

use crate::backup_list::StoredBackup;
use crate::base::hint::{Hint, etcdops};
use crate::op::{CallError, Fault, THIS_MACHINE};
use crate::procedures::backup::store::is_path;
use crate::session::backups::import::suggest_import_fix;
use crate::session::backups::no_backups_error;
use crate::session::backups::reader::{BackupReader, unusable_file_error};
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};
use crate::ui::{backups_view, text};

/// The name of a backup, and the result of verifying it.
type Verified = (String, Result<StoredBackup, CallError>);

pub(super) async fn run(context: &Context, names: &[String], all: bool, boot: bool) -> Result<Exit, Failure> {
    let mut wanted: Vec<Option<&str>> = names.iter().map(|name| Some(name.as_str())).collect();
    if names.is_empty() {
        wanted.push(None);
    }
    let reader = BackupReader::new(context, &wanted).await?;

    let full_name = |name: Option<&str>| match name.map(|name| reader.resolve_file_path(name)).transpose()?.flatten() {
        Some(path) => Ok(path),
        None => reader.find(name).map(|backup| backup.manifest.name),
    };
    let chosen: Vec<String> = if all {
        reader.backup_list()?.backups.iter().map(|backup| backup.manifest.name.clone()).collect()
    } else {
        wanted.into_iter().map(full_name).collect::<Result<_, _>>()?
    };

    let unreadable = |(name, reason): &(String, String)| {
        (name.clone(), Err(CallError::new(Fault::InvalidResponse, "read the manifest", THIS_MACHINE, reason)))
    };
    let mut results: Vec<Verified> = Vec::new();
    if all {
        results.extend(reader.backup_list()?.broken.iter().map(unreadable));
    }
    if chosen.is_empty() && results.is_empty() {
        return Err(no_backups_error(reader.cluster_name()));
    }

    for name in chosen {
        context.ui.set_status(Some(&format!("Verifying {name}")));
        let backup_store = reader.backup_store(&name);
        // Dropping the call also ends a temporary etcd and deletes its directory.
        let ended = tokio::select! {
            ended = Box::pin(backup_store.verify_named(&name, boot)) => Some(ended),
            () = signals::wait_for_shutdown() => None,
        };
        context.ui.set_status(None);
        match ended {
            None => return Err(Failure::new(Exit::Declined, format!("interrupted before {name} was verified"))),
            Some(Err(error)) if is_path(&name) && !Path::new(&name).exists() => {
                return Err(unusable_file_error(&name, &error));
            }
            Some(ended) => results.push((name, ended)),
        }
    }

    report(&reader, &results)
}

fn report(reader: &BackupReader<'_>, results: &[Verified]) -> Result<Exit, Failure> {
    let ui = &reader.context.ui;
    let settings = reader.settings.as_ref().filter(|_| results.iter().any(|(name, _)| !is_path(name)));

    if ui.is_json() {
        let checked =
            results.iter().filter_map(|(name, ended)| ended.clone().ok().or_else(|| reader.read_stored(name)));
        ui.json(&json!({
            "schema": backups_view::LIST,
            "cluster": settings.map(|settings| &settings.cluster.name),
            "backups": checked.collect::<Vec<_>>(),
        }));
    } else {
        for backup in results.iter().filter_map(|(_, ended)| ended.as_ref().ok()) {
            ui.info(&backups_view::render_verified(backup));
            for omission in backup.manifest.source.origin.list_omissions() {
                ui.warn(&omission);
            }
        }
    }

    let failed = results.iter().filter_map(|(name, ended)| Some((name, ended.as_ref().err()?)));
    // The result need not be stored: the disk of the backup store may be full.
    let is_damaged = |(name, error): &(&String, &CallError)| {
        let on_record =
            !is_path(name) && reader.read_stored(name).is_none_or(|backup| backup.manifest.damage.is_some());
        on_record || error.fault == Fault::InvalidResponse
    };
    let (damaged, unchecked): (Vec<_>, Vec<_>) = failed.partition(is_damaged);
    let Some((name, error)) = damaged.first().or(unchecked.first()).copied() else { return Ok(Exit::Done) };

    let what = match damaged.len() {
        0 => format!("cannot verify {}", text::count(unchecked.len(), "backup")),
        count => format!("{} failed verification", text::count(count, "backup")),
    };
    let hint = match (is_path(name), damaged.is_empty()) {
        (true, _) => suggest_import_fix(Path::new(name), error, etcdops("backups verify"))
            .unwrap_or_else(|| Hint::text("check the file").and_run(etcdops("backups verify").arg(name))),
        (false, true) => Hint::text("no corruption was found. Fix the error above").and_run(etcdops("backups verify")),
        (false, false) => Hint::when("take a new backup", etcdops("backup")),
    };
    let causes = damaged.iter().chain(&unchecked).map(|(name, error)| format!("{name}: {}", error.message));
    Err(causes.fold(Failure::new(Exit::Failed, what), Failure::cause).hint(hint))
}
