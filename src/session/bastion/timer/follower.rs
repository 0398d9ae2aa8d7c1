//! The service of `backup --follow`. It runs next to the backup timer, whose backups become its bases.

use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::systemd;
use crate::base::quote::join;
use crate::cluster::host::ClusterConfig;
use crate::procedures::backup::store::{BackupStore, read_follower_record};
use crate::procedures::jobs::record::Timer;
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The follower gets over an election or a lost member by itself.
const RETRY_TIME: Duration = Duration::from_secs(30);
/// The follower takes a base first.
const START_TIMEOUT: Duration = Duration::from_hours(1);

pub(super) fn list_start_commands(timer: &Timer) -> [Vec<String>; 2] {
    let unit = timer.follower_unit();
    [timer.build_argv("systemctl", &["enable", "--quiet", &unit]), timer.build_argv("systemctl", &["restart", &unit])]
}

pub(super) fn build_stop_command(timer: &Timer) -> Vec<String> {
    timer.build_argv("systemctl", &["disable", "--quiet", "--now", &timer.follower_unit()])
}

/// A service would fail at each start while another follower runs.
pub(super) fn require_no_other(cluster: &ClusterConfig) -> Result<(), Failure> {
    let Some(store) = BackupStore::for_cluster(cluster) else { return Ok(()) };
    let locked = store.lock_for_following();
    locked.map(drop).map_err(|error| {
        Failure::refused(format!("cannot install the follower: {}", error.message)).hint("stop that follower first")
    })
}

/// Starts the service, and waits until it stores changes.
pub(super) async fn start(context: &Context, cluster: &ClusterConfig, timer: &Timer) -> Result<(), Failure> {
    let began = context.now();
    systemd::execute_all(&list_start_commands(timer)).await?;

    context.ui.set_status(Some("Waiting for the follower to store changes"));
    let waited = tokio::select! {
        waited = tokio::time::timeout(START_TIMEOUT, wait_until_storing(cluster, timer, began)) => waited,
        () = signals::wait_for_shutdown() => Ok(Err("The wait for it was interrupted.".to_owned())),
    };
    context.ui.set_status(None);

    waited.unwrap_or_else(|_| Err("It has no base yet.".to_owned())).map_err(|cause| {
        let log = timer.build_argv("journalctl", &["-n", "20", "-u", &timer.follower_unit()]);
        Failure::new(Exit::Failed, "the units are installed, but the follower stores no changes")
            .cause(cause)
            .hint(join(&log))
    })
}

async fn wait_until_storing(cluster: &ClusterConfig, timer: &Timer, began: Timestamp) -> Result<(), String> {
    let dir = cluster.backup_store_dir().unwrap_or_default();
    let query = timer.build_argv("systemctl", &["show", "--property=SubState", "--value", &timer.follower_unit()]);
    let mut failing_since = None;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;

        if let Some(record) = read_follower_record(&dir).filter(|record| record.process.started >= began) {
            if record.confirmed >= record.process.started {
                return Ok(());
            }
            if let Some(error) = record.error
                && failing_since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIME
            {
                return Err(error);
            }
        }
        if systemd::query(&query).await.is_some_and(|state| state.trim() != "running") {
            return Err("Its service has exited.".to_owned());
        }
    }
}

/// Whether `health` expects a follower.
pub(super) fn is_expected(cluster: &ClusterConfig) -> bool {
    cluster.backup_store_dir().and_then(|dir| read_follower_record(&dir)).is_some_and(|record| !record.is_ended)
}

/// Fails if a follower is still running, for example in a terminal.
pub(super) fn mark_ended(cluster: &ClusterConfig) -> Result<(), Failure> {
    let Some(store) = BackupStore::for_cluster(cluster) else { return Ok(()) };
    let marked = store.lock_for_following().and_then(|lock| store.mark_follower_ended(&lock));
    marked.map_err(|error| {
        Failure::new(Exit::Failed, format!("failed to {error}")).hint("stop that follower with Ctrl-C")
    })
}
