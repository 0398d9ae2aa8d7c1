//! The last known state of each cluster, which commands save on this machine.

use super::settings::Settings;
use super::{Context, folders};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::Observed;
use crate::engine::run::store::Stored;
use crate::observe::losses::{LookResult, Lost};
use crate::observe::record::LastKnown;

/// Actions that bring a cluster back with other data, or with fewer members.
const REPLACES_DATA: [&str; 3] = ["etcd.restore", "etcd.swap", "etcd.force_new_cluster"];
const REMOVES_MEMBERS: &str = "member.remove";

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
    // Without an inventory a cluster is named after its address, which may belong to another cluster the next time.
    let is_explained = |before: &LastKnown, lost: &Lost| settings.file.is_none() || is_explained(context, before, lost);
    let record = LastKnown::after(before.as_ref(), &seen, &is_explained)?;
    save(context, before.as_ref(), &record);
    (!record.findings.is_empty()).then_some(record)
}

/// Saves the record, unless it says the same as the previous one.
pub(crate) fn save(context: &Context, before: Option<&LastKnown>, record: &LastKnown) {
    if before.is_none_or(|before| !record.says_the_same(before)) {
        write(context, record);
    }
}

/// Saves the members after a run of this machine, so that completion does not offer one that has just left. Any other loss is left to `health`.
pub(super) fn after_run(context: &Context, cluster: &ClusterConfig, observed: &Observed) {
    let seen = LookResult { cluster, observed, keys: None, now: context.now() };
    let before = last_record(&cluster.name);
    let lost_nothing = |_: &LastKnown, lost: &Lost| matches!(lost, Lost::Members { .. });
    if let Some(record) = before.and_then(|before| LastKnown::after(Some(&before), &seen, &lost_nothing))
        && record.findings.is_empty()
    {
        write(context, &record);
    }
}

/// Saves the observed state as the correct one, whatever was known before. `false`: no member reports the cluster's ID and its members.
pub(crate) fn accept(context: &Context, settings: &Settings, observed: &Observed, keys: Option<u64>) -> bool {
    let is_known = observed.member_list_known && observed.cluster_id.is_some();
    if is_known {
        let seen = LookResult { cluster: &settings.cluster, observed, keys, now: context.now() };
        write(context, &LastKnown::of(&seen));
    }
    is_known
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

/// The last known ID of the cluster.
pub(crate) fn known_id(cluster: &str) -> Option<Id> {
    last_record(cluster)?.cluster_id
}

/// Forgets a deleted cluster: the next one of this name must not be compared with it.
pub(crate) fn forget(cluster: &str) {
    LastKnown::remove(&folders::records(), cluster);
}

/// Whether a run of this machine since that record explains the loss.
pub(crate) fn is_explained(context: &Context, before: &LastKnown, lost: &Lost) -> bool {
    let store = context.runs();
    let Ok(since) = before.at.parse::<jiff::Timestamp>() else {
        return false;
    };
    let runs = store.list().unwrap_or_default();
    runs.iter().any(|run| {
        // A journal that is older than the record belongs to an earlier run.
        let is_recent = std::fs::metadata(store.journal_of(run))
            .and_then(|record| record.modified())
            .is_ok_and(|at| jiff::Timestamp::try_from(at).is_ok_and(|at| at >= since));
        is_recent && store.load(run).is_ok_and(|run| explains(&run, &before.cluster, lost))
    })
}

fn explains(run: &Stored, cluster: &str, lost: &Lost) -> bool {
    let mut begun = run.plan.calls().filter(|(step, call)| {
        let state = run.state.call(&step.path, call.host.as_deref());
        state.is_some_and(|call| call.attempts > 0)
    });
    run.plan.cluster.name == cluster
        && begun.any(|(_, call)| {
            let action = call.action.name.as_str();
            let founds = action == "etcd.configure" && call.action.with["state"] == "new";
            founds
                || REPLACES_DATA.contains(&action)
                || matches!(lost, Lost::Members { .. }) && action == REMOVES_MEMBERS
        })
}
