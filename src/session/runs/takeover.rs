//! Lets a recovery take over from an earlier one whose process has ended. That run is abandoned only after the new plan
//! is confirmed, so it can still be resumed after a refusal.

use std::collections::BTreeMap;

use super::abandon;
use super::adopt::{self, AdoptedRun};
use crate::base::humanize::and_list;
use crate::base::sort::CollectMap;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::cluster::runs::summary::RunSummary;
use crate::engine::event::{CallEnd, Outcome, RunOutcome};
use crate::engine::plan::promises::Promise;
use crate::engine::plan::types::{Plan, PlannedCall};
use crate::engine::run::left_behind;
use crate::engine::run::other_run::{OtherRun, RunProgress};
use crate::engine::run::store::StoredRun;
use crate::observe::known_runs::{KnownRun, KnownRuns};
use crate::procedures::health::leftovers;
use crate::procedures::recovery::planner::FailedAttempt;
use crate::procedures::recovery::steps::options::Paused;
use crate::session::advice::failed_starts;
use crate::session::runs::{self, LocalRuns};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::step::Effects;
use crate::step::effects::{BackupEffect, DataEffect, DependentEffect};
use crate::transport::Transport;

fn is_part_of_recovery(run: &RunSummary) -> bool {
    run.is_recovery() || run.kind().prepares_recovery
}

/// Whether the run belongs to a recovery, and its process is known to have ended.
pub(crate) fn can_take_over(run: &KnownRun) -> bool {
    let progress = OtherRun::from_summary(&run.summary, None).progress;
    is_part_of_recovery(&run.summary) && !matches!(progress, RunProgress::Running | RunProgress::Elsewhere)
}

/// The recoveries that have changed something, and are neither done nor abandoned.
pub(crate) fn list_unfinished_recoveries(runs: &KnownRuns) -> impl Iterator<Item = &KnownRun> {
    runs.unfinished()
        .filter(|run| run.summary.is_recovery() && run.summary.progress.changes_began && can_take_over(run))
}

async fn load_run(
    context: &Context,
    run: &KnownRun,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> Result<Option<AdoptedRun>, Failure> {
    let id = &run.summary.run;
    match &run.source_host {
        Some(host) => adopt::find_run(context, id, host, cluster, transport).await,
        None => Ok(Some(AdoptedRun::from_local(
            context.runs().load(id).map_err(|error| Failure::from_error(Exit::Refused, &error))?,
        ))),
    }
}

fn list_pending_cleanups(stored: &StoredRun) -> impl Iterator<Item = &PlannedCall> {
    let cluster = &stored.plan.cluster;
    let has_effect = |call: &&PlannedCall| match call.effects().dependents {
        Some(DependentEffect::Thaws) => {
            call.host.as_ref().and_then(|host| cluster.host(host)).is_some_and(|host| host.freeze.is_some())
        }
        Some(DependentEffect::StartsClients) => cluster.clients.is_some(),
        _ => call.effects().note().is_none(),
    };
    left_behind::find_release_steps(&stored.plan, &stored.state)
        .into_iter()
        .flat_map(|step| &step.calls)
        .filter(has_effect)
}

/// The runs that a plan takes over.
#[derive(Default)]
pub(in crate::session) struct Takeover(Vec<AdoptedRun>);

impl Takeover {
    pub(in crate::session) async fn find(
        context: &Context,
        plan: &Plan,
        transport: &dyn Transport,
    ) -> Result<Self, Failure> {
        let cluster = &plan.cluster;
        let left = runs::query_leftovers(cluster, &plan.dead, transport).await;
        let runs = LocalRuns::read_known(context, cluster).with_leftovers(cluster, &Observed::default(), &left);

        let marked = leftovers::markers(&left).into_iter().filter_map(|(marker, _)| runs.find(&marker.run));
        let candidates = marked.filter(|run| can_take_over(run)).chain(list_unfinished_recoveries(&runs));
        let candidates_by_id = candidates.map(|run| (&run.summary.run, run)).collect_map();

        let mut found = Vec::new();
        for run in candidates_by_id.into_values() {
            found.extend(load_run(context, run, cluster, transport).await?);
        }
        Ok(Self(found))
    }

    pub(in crate::session) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::session) fn list_warnings(&self, context: &Context, plan: &Plan) -> Vec<String> {
        let mut warnings = Vec::new();
        for AdoptedRun { stored, .. } in self.0.iter().filter(|run| !run.stored.summary().is_closed()) {
            warnings
                .push(format!("This replaces the unfinished run {}, which can then no longer be resumed.", stored.id));
            let hooks = abandon::describe_due_hooks(context, stored);
            if !hooks.is_empty() {
                warnings.push(format!("That run first ends with its {}.", and_list(&hooks)));
            }

            let is_planned = |cleanup: &PlannedCall| {
                cleanup.host.as_ref().is_some_and(|host| plan.dead.contains(host))
                    || plan
                        .calls()
                        .any(|(_, call)| call.action.name == cleanup.action.name && call.host == cleanup.host)
            };
            let missing = list_pending_cleanups(stored).filter(|cleanup| !is_planned(cleanup));
            warnings.extend(missing.map(|cleanup| {
                format!("This plan omits a cleanup of that run: {}", left_behind::describe_with_host(cleanup))
            }));
        }
        warnings
    }

    /// Abandons the runs and unlocks their hosts.
    pub(in crate::session) async fn complete(
        &self,
        context: &Context,
        settings: &Settings,
        plan: &Plan,
        transport: &dyn Transport,
    ) -> Result<(), Failure> {
        for run in &self.0 {
            abandon::close_run(context, settings, run, &plan.dead, transport).await?;
        }
        Ok(())
    }
}

/// The unsuccessful attempts to start or recover members since the last success, newest first.
pub(crate) struct FailedRecoveries(Vec<StoredRun>);

impl FailedRecoveries {
    /// A journal that cannot be read is left out.
    pub(crate) async fn read(
        context: &Context,
        cluster: &ClusterConfig,
        runs: &KnownRuns,
        transport: &dyn Transport,
    ) -> Self {
        let since_success =
            runs.all().iter().take_while(|run| !(run.summary.is_done() && starts_members(&run.summary)));

        let mut found = Vec::new();
        for run in since_success.filter(|run| is_relevant_attempt(context, &run.summary)) {
            found.extend(load_run(context, run, cluster, transport).await.ok().flatten().map(|run| run.stored));
        }
        Self(found)
    }

    pub(crate) fn list_failures(&self) -> Vec<FailedAttempt> {
        let has_failed =
            |stored: &&StoredRun| matches!(stored.state.ended, Some(RunOutcome::Failed | RunOutcome::InDoubt));
        self.0.iter().filter(has_failed).map(describe_failed_attempt).collect()
    }

    /// What these runs have left paused, on the hosts where the next recovery can resume it.
    pub(crate) fn find_paused(&self, is_reachable: impl Fn(&String) -> bool) -> Paused {
        let recoveries = self.0.iter().filter(|stored| is_part_of_recovery(&stored.summary()));

        let mut paused = Paused::default();
        for call in recoveries.flat_map(list_pending_cleanups) {
            let host = call.host.clone().filter(&is_reachable);
            match call.effects().dependents {
                Some(DependentEffect::Thaws) => paused.frozen.extend(host),
                Some(DependentEffect::StartsControlPlane) => paused.control_planes.extend(host),
                Some(DependentEffect::StartsClients) => paused.clients = true,
                _ => {}
            }
        }
        paused
    }
}

fn starts_members(run: &RunSummary) -> bool {
    run.is_recovery() || run.kind().only_starts
}

/// Whether the run has not succeeded, and still says something about the next attempt.
fn is_relevant_attempt(context: &Context, run: &RunSummary) -> bool {
    if !run.progress.changes_began || run.is_done() {
        return false;
    }

    let is_recent = failed_starts::is_recent(run.last, context.now());
    if is_part_of_recovery(run) { is_recent || !run.is_closed() } else { starts_members(run) && is_recent }
}

fn describe_failed_attempt(stored: &StoredRun) -> FailedAttempt {
    let StoredRun { id, plan, state, .. } = stored;
    let mut disarms = plan.steps.iter().filter(|step| step.has_effect(Effects::disarms_alarm));
    let stayed_full = disarms.any(|step| state.steps.get(&step.path) == Some(&Outcome::Failed));
    let broken_data_promise = state.broken_promises.iter().find(|broken| broken.promise == Promise::Data);

    FailedAttempt {
        run: id.clone(),
        hosts: plan.hosts().into_iter().map(str::to_owned).collect(),
        restores: plan.has_effect(Effects::stages_data),
        stayed_full,
        wrong_data: broken_data_promise.map(|broken| broken.found.clone()),
        errors: collect_host_errors(stored),
    }
}

/// The last error of each host, among the failures that indicate a fault of the host itself.
fn collect_host_errors(stored: &StoredRun) -> BTreeMap<String, String> {
    let StoredRun { plan, state, .. } = stored;
    let mut errors = BTreeMap::new();
    for (step, call) in plan.calls() {
        let effects = call.effects();
        // A transfer also depends on its destination.
        let is_backup = matches!(
            effects.backups,
            Some(BackupEffect::CopiesDataDir | BackupEffect::Fetches | BackupEffect::MovesOldData)
        );
        let is_transfer = is_backup || matches!(effects.data, Some(DataEffect::SendsDataDir { .. }));
        // Somebody may have started etcd again. Unlike a fence, a plain stop writes nothing to the host.
        let is_plain_stop = effects.stops_etcd() && !effects.fences_member();
        if is_transfer || is_plain_stop {
            continue;
        }

        let Some(host) = &call.host else { continue };
        let Some(progress) = state.call(&step.path, Some(host.as_str())) else { continue };
        // A call that a safety check has held back says nothing about its host.
        if progress.attempts > 0
            && let Some(CallEnd::Failed { why: reason, external: false, .. }) = &progress.end
        {
            errors.insert(host.clone(), plan.replace_member_ids(reason));
        }
    }
    errors
}
