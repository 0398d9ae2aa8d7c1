//! Restores the TLS files and the password file that the inventory names, on a machine that lacks them.

use std::path::Path;

use super::RecoverArgs;
use super::known_backups::KnownBackups;
use super::new_ca::{self, CreatedCa};
use crate::cluster::inventory::Origin;
use crate::procedures::recovery::method::Method;
use crate::session::advice::refusal::check_dead_and_accept_flags;
use crate::session::bastion::client_files::{SavedCluster, has_client_ca_key, is_missing, restore_client_files};
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// Returns the new CA, if the backup could not supply the certificates. The connection reports a file that stays missing.
pub(super) async fn restore(
    context: &Context,
    settings: &Settings,
    args: &RecoverArgs,
    method: &Method,
) -> Result<Option<CreatedCa>, Failure> {
    if !new_ca::may_restore_backup(method) || !lacks_inventory_files(context, settings) {
        return Ok(None);
    }
    // A mistyped flag must not leave files or a new CA behind.
    check_dead_and_accept_flags(&args.act, &settings.cluster)?;

    let Some(known) = KnownBackups::open(context, settings, method) else { return Ok(None) };
    let backups = known.list_all().await?;
    if backups.is_empty() {
        return Ok(None);
    }

    let mut saved = None;
    if let Some((backup, description)) = known.find_described(&backups).await {
        let files = context.open_host_files(settings, &known.store, &backup).await;
        let cluster = SavedCluster { backup, description, files };
        save_files(context, settings, args, &cluster)?;
        saved = Some(cluster);
    }

    let tls = &settings.cluster.tls;
    let configured = [&tls.ca, &tls.cert, &tls.key].into_iter().filter_map(Option::as_deref);
    let missing: Vec<&Path> = configured.filter(|path| is_missing(path)).collect();
    if missing.is_empty() || has_client_ca_key(&settings.cluster, saved.as_ref()) {
        return Ok(None);
    }

    let description = saved.as_ref().map(|saved| &saved.description);
    Box::pin(new_ca::replace_missing_files(context, settings, args, &missing, description)).await.map(Some)
}

/// A missing file that a flag or a variable names is probably mistyped, so no file is written then.
fn lacks_inventory_files(context: &Context, settings: &Settings) -> bool {
    let cluster = &settings.cluster;
    let password_file = cluster.auth.password_file.as_deref().filter(|_| !context.skips_password);
    let files = [
        ("tls.ca", cluster.tls.ca.as_deref()),
        ("tls.cert", cluster.tls.cert.as_deref()),
        ("tls.key", cluster.tls.key.as_deref()),
        ("auth.password_file", password_file),
    ];

    let missing = files.into_iter().filter(|(_, path)| path.is_some_and(is_missing));
    let origins: Vec<Origin> = missing.map(|(key, _)| settings.origins.of(key)).collect();
    let is_overridden = origins.iter().any(|origin| matches!(origin, Origin::Flag(_) | Origin::Environment(_)));
    settings.file.is_some() && !origins.is_empty() && !is_overridden
}

fn save_files(context: &Context, settings: &Settings, args: &RecoverArgs, saved: &SavedCluster) -> Result<(), Failure> {
    let files = restore_client_files(context, &settings.cluster, saved)?;
    let paths: Vec<String> = files.list_paths().iter().map(|path| path.display().to_string()).collect();
    if paths.is_empty() {
        return Ok(());
    }

    let backup = &saved.backup.manifest.name;
    let heading = if args.act.may_write_local_files() {
        files.write()?;
        format!("Restored these files from backup {backup}:")
    } else {
        files.keep_in_memory();
        format!("A real run first restores these files from backup {backup}:")
    };
    context.ui.info(&format!("{heading}\n  {}", paths.join("\n  ")));
    Ok(())
}
