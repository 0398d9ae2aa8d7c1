//! `recover --disable-auth`: restores the cluster with authentication disabled, after the root password was lost.
//!
//! With `--from-copy`, all members are stopped before a database is copied. Otherwise clients that can still log in would lose the writes
//! that they make between the copy and the restore.

use serde_json::json;

use super::from_copy::{self, ChosenCopy};
use super::survivor_then_restore::{restore_parameters, stopped_between_runs};
use super::{RecoverArgs, make_backup, shelf_of};
use crate::base::files::safe_name;
use crate::base::quote::join;
use crate::connect::RealTransport;
use crate::etcd_files::{Shelf, StoredBackup};
use crate::op::LibraryOp;
use crate::procedures::backup::store::{Library, PreviewTransport};
use crate::session::act::{act, given, make_plan};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

/// The state after the first run.
pub(super) const STOPPED: &str = "etcd is stopped and fenced (to start it unchanged: etcdops recover --start)";

/// The bytes that the WAL adds to the archive of a data directory, usually.
const WAL_SIZE: u64 = 128 << 20;

/// Three runs: stop all members, back up the newest database, and restore it.
pub(super) async fn run(context: &Context, args: &RecoverArgs, host: &str) -> Result<Exit, Failure> {
    let before = from_copy::choose(context, args, host, &[]).await?;
    if !before.copy.auth {
        return Err(Failure::refused(format!("cannot disable authentication: it is not enabled on {}", before.host))
            .cause("nothing was changed")
            .hint("etcdops health"));
    }
    check_restore(context, args, &before).await?;
    let stop = given([
        ("hosts", json!(before.with_data)),
        ("backup_size", json!(before.copy.db_size.saturating_mul(2).saturating_add(WAL_SIZE))),
        ("notice", json!(notice(args, host))),
    ]);
    act(context, &args.act, "fence-members", stop).await?;
    let again = command(args, host);
    if args.act.only_shows() {
        let text = format!("The backup and the restore have their own plans. To run all three: {again}");
        context.ui.say(&context.ui.with_cluster_flags(&text));
        return Ok(Exit::Done);
    }
    let halfway = |failure| stopped_between_runs(failure, STOPPED, (&again, None));
    let chosen = from_copy::choose(context, args, host, &before.running).await.map_err(halfway)?;
    // The first plan has announced the backup.
    let mut confirmed = args.clone();
    confirmed.act.yes = true;
    let Some(name) = from_copy::back_up(context, &confirmed, &chosen).await.map_err(halfway)? else {
        return Ok(Exit::Done);
    };
    let name = stored_copy(context, &name).await.map_err(halfway)?;
    from_copy::restore(context, args, &chosen, &name).await
}

/// The warning in the first plan.
fn notice(args: &RecoverArgs, host: &str) -> String {
    let database = if host.is_empty() { "the newest database".to_owned() } else { format!("the database of {host}") };
    let then = if args.act.yes { "plan" } else { "plan and confirmation" };
    format!(
        "Then {database} is backed up and restored on all members with authentication disabled, after another {then}. The cluster \
         accepts any client until you enable authentication again. If etcd has client-cert-auth, a client certificate with the common \
         name root resets the password without downtime."
    )
}

/// The command that continues after an interruption.
fn command(args: &RecoverArgs, host: &str) -> String {
    let mut words = ["etcdops", "recover", "--from-copy"].map(str::to_owned).to_vec();
    words.extend((!host.is_empty()).then(|| host.to_owned()));
    words.extend(args.shared_flags());
    join(words)
}

/// Plans the restore with the backup that will be taken, so that it is refused while the cluster still serves.
async fn check_restore(context: &Context, args: &RecoverArgs, chosen: &ChosenCopy) -> Result<(), Failure> {
    let (settings, transport) = context.connected().await?;
    let Some(library) = Library::of(&settings.cluster) else {
        return Err(Failure::usage(format!("{} has no backup store", settings.cluster.name))
            .hint("set one in the inventory: backups: {store: DIR}"));
    };
    let expected = library.expected_database(&chosen.host, &chosen.copy);
    let parameters = restore_parameters(args, &expected.manifest.name, &chosen.members);
    let preview = PreviewTransport::new(&transport, expected);
    context.ui.status(Some("Checking that the members can be restored"));
    let planned = make_plan(context, &args.act, &settings, &preview, ("recover-from-backup", &parameters)).await;
    context.ui.status(None);
    planned.map(drop)
}

/// The name of the backup to restore in place of one that was just taken.
async fn stored_copy(context: &Context, name: &str) -> Result<String, Failure> {
    let (settings, transport) = context.connected().await?;
    let shelf = shelf_of(&settings.cluster)?;
    match shelf.find(name) {
        Some(kept) => make_copy(context, (&settings, &transport), &shelf, kept).await,
        None => Err(Failure::new(Exit::Failed, format!("backup {name} is not in the backup store"))),
    }
}

/// The name of a backup like `kept`, but without authentication. It is made only once.
pub(super) async fn make_copy(
    context: &Context,
    (settings, transport): (&Settings, &RealTransport),
    shelf: &Shelf,
    kept: &StoredBackup,
) -> Result<String, Failure> {
    let from = &kept.manifest.name;
    if !kept.manifest.content.auth {
        return Ok(from.clone());
    }
    if let Some(known) = shelf.without_auth_from(from) {
        return Ok(known.manifest.name.clone());
    }
    if Library::of(&settings.cluster).is_none_or(|library| !library.holds(from)) {
        return Err(Failure::refused("--disable-auth needs a backup that is in the backup store")
            .cause("nothing was changed")
            .hint("etcdops backups add FILE, then repeat this command with --from-backup NAME"));
    }
    context.ensure_key(settings, transport, Some(kept)).await?;
    let name = copy_name(from);
    let op = LibraryOp::DisableAuth { from: from.clone(), name: name.clone() };
    make_backup(context, transport, op, &format!("Copying {from} with authentication disabled")).await?;
    context.ui.say(&format!("Copied backup {from} to {name}, with authentication disabled."));
    Ok(name)
}

/// The backup that `make_copy` would make, for a plan that is only shown. `None`: nothing has to be made.
pub(super) fn preview_copy(shelf: &Shelf, kept: &StoredBackup) -> Option<StoredBackup> {
    let from = &kept.manifest.name;
    if !kept.manifest.content.auth || shelf.without_auth_from(from).is_some() {
        return None;
    }
    let mut copy = kept.clone();
    copy.manifest.name = copy_name(from);
    copy.manifest.content.auth = false;
    let extracted = copy.manifest.extracted.get_or_insert_default();
    extracted.auth_disabled = true;
    extracted.from.clone_from(from);
    Some(copy)
}

fn copy_name(from: &str) -> String {
    safe_name(&format!("{from}-no-auth"))
}
