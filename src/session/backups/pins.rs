//! Pins the backups of a run from its start until it is done, refused or abandoned.
//!
//! Failures are warnings, because a full or read-only backup store must not prevent a recovery.

use std::collections::BTreeSet;

use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::engine::event::RunOutcome;
use crate::engine::plan::types::Plan;
use crate::op::CallError;
use crate::procedures::backup::store::{BackupStore, Pin, STORE_TIMEOUT};
use crate::session::Context;

/// The store, if the plan takes or reads a backup. A simulated cluster has no store on disk.
fn find_store_for_plan(context: &Context, plan: &Plan) -> Option<BackupStore> {
    let uses_store = plan.has_effect(|effects| effects.backups.is_some());
    BackupStore::for_cluster(&plan.cluster).filter(|_| uses_store && context.simulation.is_none())
}

fn call_with_timeout<T: Send + 'static>(
    store: &BackupStore,
    work: impl FnOnce(&BackupStore) -> Result<T, CallError> + Send + 'static,
) -> Result<T, String> {
    store.clone().unless_hung(STORE_TIMEOUT, work)?.map_err(|error| error.to_string())
}

/// Pins the backups of a run that begins or resumes.
pub(crate) async fn add(context: &Context, plan: &Plan) {
    let Some(store) = find_store_for_plan(context, plan) else { return };
    let values = plan.calls().filter_map(|(_, call)| call.effects().required_backup());
    let references: BTreeSet<String> = values.map(str::to_owned).collect();
    // A plain backup gets no pin. Otherwise, a timer whose uploads fail would fill the disk.
    let changes_cluster = plan.locks_hosts() || crate::session::act::restored_keys::find_restore_action(plan).is_some();
    let run = plan.run.clone();
    let added = call_with_timeout(&store, move |store| {
        let pin = store.new_pin(&run, &references);
        if changes_cluster || !pin.backups.is_empty() {
            store.add_pin(&pin)?;
        }
        Ok(pin)
    });
    match added {
        Ok(pin) if pin.backups.is_empty() => {}
        Ok(pin) => {
            if let Err(error) = Box::pin(store.add_pin_off_site(&pin)).await {
                context.ui.warn(&format!("another machine may prune the off-site copy of this run's backup: {error}"));
            }
        }
        Err(reason) => context.ui.warn(&format!("if this run is interrupted, its backups may be pruned: {reason}")),
    }
}

/// Removes the pins of all runs that have ended according to this account's journals. A kill can leave such a pin.
pub(crate) async fn remove_ended(context: &Context, plan: &Plan) {
    let Some(store) = find_store_for_plan(context, plan) else { return };
    for pin in call_with_timeout(&store, |store| Ok(store.pins())).unwrap_or_default() {
        let Ok(state) = context.runs().load(&pin.run).map(|stored| stored.state) else { continue };
        if state.abandoned || matches!(state.ended, Some(RunOutcome::Done | RunOutcome::Refused)) {
            remove(context, &store, &pin).await;
        }
    }
}

/// The pin of a run, from the backup store or an off-site location.
pub(crate) async fn find(cluster: &ClusterConfig, run: &RunId) -> Option<(BackupStore, Pin)> {
    let store = BackupStore::for_cluster(cluster)?;
    let local = call_with_timeout(&store, |store| Ok(store.pins())).unwrap_or_default();
    let pin = match local.into_iter().find(|pin| pin.run == *run) {
        Some(pin) => pin,
        None => Box::pin(store.find_pin_off_site(run)).await?,
    };
    Some((store, pin))
}

/// Removes the pin of a run that has ended, whichever account or machine ended it.
pub(crate) async fn release(context: &Context, plan: &Plan) {
    if find_store_for_plan(context, plan).is_some()
        && let Ok(settings) = context.settings_for_run(&plan.cluster).await
        && let Some((store, pin)) = find(&settings.cluster, &plan.run).await
    {
        remove(context, &store, &pin).await;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PinRemoval {
    Complete,
    /// The pin may remain in the backup store or off-site. The operator has been warned.
    Incomplete,
}

pub(crate) async fn remove(context: &Context, store: &BackupStore, pin: &Pin) -> PinRemoval {
    let run = pin.run.clone();
    let off_site = if pin.backups.is_empty() { Ok(()) } else { Box::pin(store.remove_pin_off_site(&run)).await };
    let local = call_with_timeout(store, move |store| store.remove_pin(&run));

    let Err(reason) = local.and(off_site.map_err(|error| error.to_string())) else { return PinRemoval::Complete };
    context.ui.warn(&format!("the backups of run {} may still be pinned: {reason}", pin.run));
    context.ui.hint(Hint::when("to release them later", etcdops("runs abandon").arg(&pin.run)));
    PinRemoval::Incomplete
}
