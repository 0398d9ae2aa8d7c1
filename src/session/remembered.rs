//! The last known state of each cluster, which commands save on this machine.

use super::explained::{self, Effect};
use super::settings::Settings;
use super::{Context, folders};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{Observed, Remembered};
use crate::engine::plan::types::{Plan, PlannedCall};
use crate::etcd_files::{Lineage, Manifest, Shelf};
use crate::observe::compare::compare_voters;
use crate::observe::losses::{LookResult, Lost};
use crate::observe::record::LastKnown;
use crate::procedures::backup::store;
use crate::transport::Transport;

/// The number of runs that a record lists as seen. Older runs are ruled out by their time.
const SEEN_RUNS: usize = 8;

/// Saves the observations, for `health`, for recovery and for completion. A failure is not fatal: it is reported with `-v`.
pub(crate) fn remember(context: &Context, settings: &Settings, observed: &Observed) {
    let _ = compare(context, settings, observed, None);
}

/// Saves the observations. Returns the record if something is lost that no run explains.
pub(crate) fn compare(
    context: &Context,
    settings: &Settings,
    observed: &Observed,
    keys: Option<u64>,
) -> Option<LastKnown> {
    let seen = LookResult { cluster: &settings.cluster, observed, keys, now: context.now() };
    let before = last_record(&settings.cluster.name);
    let is_explained =
        |seen: &LookResult<'_>, before: &LastKnown, lost: &Lost| is_explained(context, settings, (seen, before), lost);
    let record = LastKnown::after(before.as_ref(), &seen, &is_explained)?;
    save(context, before.as_ref(), &record);
    (!record.findings.is_empty()).then_some(record)
}

/// Saves the record, unless it says the same as the previous one.
pub(crate) fn save(context: &Context, before: Option<&LastKnown>, record: &LastKnown) {
    if before.is_some_and(|before| record.says_the_same(before)) {
        return;
    }
    let mut record = record.clone();
    // Another command may have found a difference since `before` was read.
    if before.is_some_and(|before| before.hashes == record.hashes)
        && let Some(stored) = last_record(&record.cluster)
    {
        record.hashes = stored.hashes;
    }
    write(context, &record);
}

/// Saves the state after a run that changed members or replaced data. From then on the run explains no further loss.
pub(super) async fn after_run(context: &Context, plan: &Plan, observed: &Observed, transport: &dyn Transport) {
    let cluster = &plan.cluster;
    let calls: Vec<&PlannedCall> = plan.calls().map(|(_, call)| call).collect();
    let effects = Effect::of(calls.iter().copied());
    let rewrites = effects.iter().any(Effect::rewrites_history);
    if !rewrites && !calls.iter().any(|call| call.action.name.starts_with("member.")) {
        return;
    }
    let restored = if rewrites { note_restore(context, plan, observed) } else { None };
    let (seen, before) = (LookResult { cluster, observed, keys: None, now: context.now() }, last_record(&cluster.name));
    let is_explained =
        |seen: &LookResult<'_>, before: &LastKnown, lost: &Lost| explained::is_explained(context, seen, before, lost);
    let record = LastKnown::after(before.as_ref(), &seen, &is_explained);
    let Some(mut record) = record.filter(|_| before.is_some() || restored.is_some()) else { return };
    if let Some(backup) = restored {
        record.earlier.add(backup.source.cluster_id, &backup.content.members);
    }
    if record.findings.is_empty() && observed.read_revision.is_some() {
        record.keys = record.keys.filter(|_| !rewrites);
        record.seen_runs.push(plan.run.clone());
        record.seen_runs.drain(..record.seen_runs.len().saturating_sub(SEEN_RUNS));
    }
    write(context, &record);
    // The run may have replaced the member that differed.
    if record.hashes.difference.is_some() || record.hashes.closed_loss.is_some() {
        compare_voters(cluster, transport, cluster.call_timeout).await;
    }
}

/// Links the backup that the run has restored to the new cluster ID, and returns its manifest.
fn note_restore(context: &Context, plan: &Plan, observed: &Observed) -> Option<Manifest> {
    let name = plan.parameters.get("backup")?.as_str()?;
    let noted = store::note_restore(&plan.cluster.library()?, name, observed.cluster_id?);
    noted.inspect_err(|error| context.ui.detail(&format!("failed to record the restore: {error}"))).ok()?
}

fn write(context: &Context, record: &LastKnown) {
    if let Err(error) = record.write(&folders::records()) {
        context.ui.detail(&format!("what was seen is not kept: {error}"));
    }
}

/// The last known state of the cluster on this machine.
pub(crate) fn last_record(cluster: &str) -> Option<LastKnown> {
    LastKnown::read(&folders::records(), cluster)
}

/// The last known state of the cluster, as plans use it.
pub(crate) fn last_known(cluster: &str) -> Remembered {
    last_record(cluster).map(|record| record.remembered()).unwrap_or_default()
}

/// The IDs under which the backups of this cluster were taken.
pub(crate) fn lineage(store: &Shelf, cluster: &ClusterConfig) -> Lineage {
    Lineage::of(store, cluster, &last_known(&cluster.name))
}

/// Forgets a deleted cluster: the next one of this name must not be compared with it.
pub(crate) fn forget(cluster: &str) {
    LastKnown::remove(&folders::records(), cluster);
}

/// Whether the loss needs no attention, because a run of this machine explains it.
pub(crate) fn is_explained(
    context: &Context,
    settings: &Settings,
    (seen, before): (&LookResult<'_>, &LastKnown),
    lost: &Lost,
) -> bool {
    // Without an inventory a cluster is named after its address, which may belong to another cluster the next time.
    !settings.knows_hosts || explained::is_explained(context, seen, before, lost)
}
