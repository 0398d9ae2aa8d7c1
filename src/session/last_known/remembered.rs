//! The last known state of each cluster, which commands save on this machine.

use super::accepted::{self, IntendedLosses};
use crate::backup_list::{BackupList, Lineage};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::cluster::runs::summary::{Effect, RunSummary};
use crate::engine::plan::types::{Plan, StepCall};
use crate::engine::run::summary;
use crate::etcd_files::Manifest;
use crate::observe::compare::compare_voters;
use crate::observe::known_runs::KnownRuns;
use crate::observe::last_healthy::LastHealthy;
use crate::observe::losses::CurrentState;
use crate::observe::record::LastKnown;
use crate::procedures::backup::store;
use crate::session::Context;
use crate::session::bastion::dirs;
use crate::session::runs::LocalRuns;
use crate::session::settings::Settings;
use crate::step::Effects;
use crate::transport::Transport;

/// Saves the observations, for `health`, for recovery and for completion. A failure is not fatal: it is reported with `-v`.
pub(crate) fn save_observed(context: &Context, settings: &Settings, observed: &Observed) {
    // Only the runs on the hosts can show whether another cluster with keys has replaced this one.
    if observed.sides.iter().any(|side| Some(side.cluster_id) != observed.cluster_id && side.revision > 1) {
        return;
    }
    let current = CurrentState { cluster: &settings.cluster, observed, keys: None, now: context.now() };
    let has_losses =
        read_last_record(&settings.cluster.name).is_some_and(|before| !current.unresolved_losses(&before).is_empty());
    let runs = if has_losses { LocalRuns::read_known(context, &settings.cluster) } else { KnownRuns::default() };
    let _ = save_and_find_losses(context, settings, &current, &runs);
}

/// Saves the observations. Returns the record if something is lost that no run explains.
pub(crate) fn save_and_find_losses(
    context: &Context,
    settings: &Settings,
    current: &CurrentState<'_>,
    runs: &KnownRuns,
) -> Option<LastKnown> {
    let before = read_last_record(&settings.cluster.name);
    let record = compute_record(settings, before.as_ref(), current, runs)?;
    if !runs.placement().has_replaced(current.observed) {
        save_if_changed(context, before.as_ref(), &record);
    }
    (!record.findings.is_empty()).then_some(record)
}

fn compute_record(
    settings: &Settings,
    before: Option<&LastKnown>,
    current: &CurrentState<'_>,
    runs: &KnownRuns,
) -> Option<LastKnown> {
    let intended = IntendedLosses::new(settings);
    runs.updated_record(before, current, &|current, before, lost| intended.covers(current, before, lost))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordUpdate {
    Replaced,
    Unchanged,
}

/// Replaces a last known state that runs have made obsolete. It records no new loss.
pub(crate) fn apply_known_runs(
    context: &Context,
    settings: &Settings,
    current: &CurrentState<'_>,
    runs: &KnownRuns,
) -> RecordUpdate {
    let Some(before) = read_last_record(&settings.cluster.name) else { return RecordUpdate::Unchanged };

    let record = if current.observed.is_identified() {
        let is_explained =
            |record: &LastKnown| record.findings.is_empty() && !current.unresolved_losses(&before).is_empty();
        compute_record(settings, Some(&before), current, runs).filter(is_explained)
    } else {
        let is_from_other_account =
            |run: &RunSummary| runs.find(&run.run).is_some_and(|known| known.source_host.is_some());
        let mut unseen = runs.runs_since(&before, current.now);
        let recovery = unseen.find(|run| run.is_done() && run.rewrites_history() && is_from_other_account(run));
        recovery.map(|run| before.superseded_by(run))
    };
    let Some(record) = record else { return RecordUpdate::Unchanged };

    write_record(context, &record);
    RecordUpdate::Replaced
}

pub(crate) fn save_if_changed(context: &Context, before: Option<&LastKnown>, record: &LastKnown) {
    if before.is_some_and(|before| record.is_equivalent_to(before)) {
        return;
    }
    let mut record = record.clone();
    // Another command may have found a difference since `before` was read.
    let has_same_doubts = |before: &LastKnown| {
        before.hashes.difference == record.hashes.difference && before.hashes.closed_loss == record.hashes.closed_loss
    };
    if before.is_some_and(has_same_doubts)
        && let Some(stored) = read_last_record(&record.cluster)
    {
        record.hashes.difference = stored.hashes.difference;
        record.hashes.closed_loss = stored.hashes.closed_loss;
    }
    write_record(context, &record);
}

/// Saves the state after a run that changed members or replaced data. From then on the run explains no further loss.
pub(in crate::session) async fn save_after_run(
    context: &Context,
    plan: &Plan,
    observed: &Observed,
    transport: &dyn Transport,
) {
    let cluster = &plan.cluster;
    let calls: Vec<StepCall<'_>> = plan.calls().collect();
    let rewrites_history = summary::collect_effects(plan, &calls).iter().any(Effect::rewrites_history);
    if !rewrites_history && !plan.has_effect(Effects::changes_member_list) {
        return;
    }

    let restored = if rewrites_history { record_restore(context, plan, observed) } else { None };
    let current = CurrentState { cluster, observed, keys: None, now: context.now() };
    let before = read_last_record(&cluster.name);
    let record = LocalRuns::read_known(context, cluster).updated_record(before.as_ref(), &current, &|_, _, _| false);
    let Some(mut record) = record else { return };

    if rewrites_history && record.findings.is_empty() && observed.read_revision.is_some() {
        accepted::share_accepted_state(context, cluster, &record);
    }

    if before.is_none() && restored.is_none() {
        return;
    }
    if let Some(backup) = restored {
        record.earlier.add(backup.source.cluster_id, &backup.content.members);
    }
    write_record(context, &record);

    // The run may have replaced the member that differed.
    if record.hashes.difference.is_some() || record.hashes.closed_loss.is_some() {
        compare_voters(cluster, transport, cluster.call_timeout).await;
    }
}

/// Links the backup that the run has restored to the new cluster ID, and returns its manifest.
fn record_restore(context: &Context, plan: &Plan, observed: &Observed) -> Option<Manifest> {
    let name = plan.parameters.get("backup")?.as_str()?;
    let noted = store::note_restore(&plan.cluster.backup_store_dir()?, name, observed.cluster_id?);
    noted.inspect_err(|error| context.ui.detail(&format!("failed to record the restore: {error}"))).ok()?
}

fn write_record(context: &Context, record: &LastKnown) {
    if let Err(error) = record.write(&dirs::records()) {
        context.ui.detail(&format!("failed to save the last known state: {error}"));
    }
}

/// The last known state of the cluster on this machine.
pub(crate) fn read_last_record(cluster: &str) -> Option<LastKnown> {
    LastKnown::read(&dirs::records(), cluster)
}

/// The last known state of the cluster, as plans use it.
pub(crate) fn read_last_known_state(cluster: &str) -> LastKnownState {
    read_last_record(cluster).map_or_default(|record| record.to_remembered())
}

/// The IDs under which the backups of this cluster were taken.
pub(crate) fn load_lineage(store: &BackupList, cluster: &ClusterConfig) -> Lineage {
    Lineage::of(store, cluster, &read_last_known_state(&cluster.name))
}

/// Forgets a deleted cluster: the next one of this name must not be compared with it.
pub(crate) fn forget(cluster: &str) {
    LastKnown::remove(&dirs::records(), cluster);
    LastHealthy::remove(&dirs::records(), cluster);
}
