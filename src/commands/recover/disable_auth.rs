//! `recover --from-copy --disable-auth`: restores the cluster with authentication disabled, after the root password was
//! lost.
//!
//! All members are stopped before a database is copied. Otherwise clients that can still log in would lose the writes
//! that they make between the copy and the restore.

use serde_json::json;

use super::chain::{Agreement, Restore, stopped_between_runs};
use super::from_copy::ChosenDataDir;
use super::{RecoverArgs, Restorer, RunbookCall, survey};
use crate::base::hint::etcdops;
use crate::session::act::non_empty_parameters;
use crate::session::{Exit, Failure};
use crate::ui::plan_view::chain::Sequel;

/// The state after the first run.
pub(super) fn describe_stopped() -> String {
    format!("etcd is stopped and fenced (to start it unchanged: {})", etcdops("recover").arg("--start"))
}

/// The bytes that the WAL adds to the archive of a data directory, usually.
const WAL_SIZE: u64 = 128 << 20;

/// Three runs: stop all members, back up the newest database, and restore it.
pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, host: Option<&str>) -> Result<Exit, Failure> {
    let Restorer { context, settings, .. } = *restorer;
    context.ensure_key_for_new_backups(settings).await?;

    let before = ChosenDataDir::of(restorer, &survey::read_data_dirs(restorer).await?, host, &[])?;
    if !before.data_dir.auth_enabled {
        return Err(Failure::refused(format!("cannot disable authentication: it is not enabled on {}", before.host))
            .cause("nothing was changed")
            .hint(etcdops("health")));
    }

    let mut restore = Restore::new(restorer, args, &before.members)?;
    // The preview only checks the restore. It would count the writes as lost that the first run prevents.
    before.preview(&restore).await?;

    stop_all_members(&restore, &before, host).await?;

    let named: &[String] = if restore.hosts == before.members { &[] } else { &restore.hosts };
    let again = etcdops("recover").arg("--from-copy").args(host).args(args.repeated_flags(named));
    if args.act.is_dry_run() {
        let text = format!("The backup and the restore have their own plans. To run all three: {again}");
        context.ui.info(&context.ui.with_cluster_flags(&text));
        return Ok(Exit::Done);
    }

    // The members have accepted writes until they stopped, so the database is chosen again.
    let halfway = |failure| stopped_between_runs(failure, &describe_stopped(), again.clone(), None);
    let found = survey::read_data_dirs(restorer).await.map_err(halfway)?;
    let chosen = ChosenDataDir::of(restorer, &found, host, &before.running).map_err(halfway)?;
    let plan = restore.proceed(&chosen.backup_call("")).await.map_err(halfway)?;

    restore.parameters.insert("copy_of".to_owned(), json!(chosen.host));
    // A copy that lacks writes was not in the first plan.
    let agreement = Agreement::ToAnnouncement.unless(!chosen.loss.is_nothing());
    chosen.finish(&restore, &plan, agreement, found.loss_limit()).await
}

/// The first run, whose plan announces the other two. `host`: the source that the operator has named.
async fn stop_all_members(restore: &Restore<'_>, chosen: &ChosenDataDir, host: Option<&str>) -> Result<(), Failure> {
    let backup_size = chosen.data_dir.db_size.saturating_mul(2).saturating_add(WAL_SIZE);
    let parameters = non_empty_parameters([
        ("hosts", json!(chosen.with_data)),
        ("backup_size", json!(backup_size)),
        ("notice", json!(notice(host))),
    ]);
    let sequel = Sequel {
        title: format!("Restore {} with authentication disabled", restore.restorer.settings.cluster.name),
        phases: vec![format!("Back up {}", describe_source(host)), "Restore all members from that backup".to_owned()],
        ..Sequel::default()
    };

    restore.begin(&RunbookCall { runbook: "fence-members", parameters }, Some(sequel)).await?;
    Ok(())
}

fn describe_source(host: Option<&str>) -> String {
    host.map_or("the newest database".to_owned(), |host| format!("the database of {host}"))
}

/// The warning in the first plan.
fn notice(host: Option<&str>) -> String {
    let database = describe_source(host);
    format!(
        "Then {database} is backed up and restored on all members with authentication disabled. The cluster accepts any client until \
         you enable authentication again. If etcd has client-cert-auth, a client certificate with the common name root resets the \
         password without downtime."
    )
}
