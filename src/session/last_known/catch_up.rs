//! Brings the last known state up to date while a plan is made. Otherwise the plan would take a colleague's recovery
//! for a loss, and would not know that the members' data differs.

use super::remembered::{self, RecordUpdate, read_last_known_state, read_last_record};
use crate::base::hint::etcdops;
use crate::cluster::member_lookup::list_serving_spare_hosts;
use crate::cluster::runs::placement::Placement;
use crate::engine::plan::types::{Plan, PlannedCall};
use crate::observe::compare::{LargeDatabasePolicy, finds_new_difference};
use crate::observe::slow_members::{Deadline, WaitResult};
use crate::observe::{Depth, Evidence, observe_with_evidence};
use crate::procedures::recovery::assess::Footprint;
use crate::session::connection::misplaced;
use crate::session::connection::slow_members::wait_for_slow_members;
use crate::session::input::act_options::ActOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Failure, runs};
use crate::transport::Transport;

/// The result of [`refresh_state`].
pub(in crate::session) struct RefreshedState {
    is_changed: bool,
    evidence: Evidence,
    /// Empty if the cluster serves as it was last seen.
    pub(in crate::session) placement: Placement,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::session) enum DataComparison {
    NewDifference,
    NothingNew,
}

/// Waits for slow members, applies other accounts' runs to the last known state, and compares the members' hashes if
/// that is cheap.
pub(in crate::session) async fn refresh_state(
    context: &Context,
    settings: &Settings,
    dead: &[String],
    transport: &dyn Transport,
) -> RefreshedState {
    let cluster = &settings.cluster;
    let deadline = Deadline::start(transport, cluster.call_timeout);
    let mut evidence = observe_with_evidence(cluster, transport, cluster.call_timeout, Depth::Brief).await;

    let waited = wait_for_slow_members(context, &evidence, dead, transport, deadline).await;
    if waited == WaitResult::Changed {
        evidence = observe_with_evidence(cluster, transport, cluster.call_timeout, Depth::Brief).await;
    }

    let observed = &evidence.observed;
    let current = evidence.current_state(cluster, context.now());
    let is_outdated = read_last_record(&cluster.name)
        .is_some_and(|before| !observed.is_identified() || !current.unresolved_losses(&before).is_empty());
    let is_unclear = !observed.quorum_verified || !list_serving_spare_hosts(cluster, observed).is_empty();

    let mut is_changed = false;
    let mut placement = Placement::default();
    if (is_outdated || is_unclear) && settings.knows_hosts {
        let runs = runs::load_known_runs(context, cluster, observed, dead, transport).await;
        is_changed = remembered::apply_known_runs(context, settings, &current, &runs) == RecordUpdate::Replaced;
        placement = runs.placement();
        let footprint = Footprint { cluster, known: &read_last_known_state(&cluster.name) };
        let has_new_hosts =
            cluster.hosts.iter().any(|host| placement.joined.contains(&host.name) && !footprint.has_host(host));
        is_changed |= has_new_hosts || !placement.retired.is_empty();
    }

    if is_changed && let Some(record) = read_last_record(&cluster.name) {
        evidence.apply_record(&record, cluster, context.now());
    }

    is_changed |= finds_new_difference(
        &mut evidence,
        cluster,
        transport,
        cluster.call_timeout,
        LargeDatabasePolicy::AfterRestart,
    )
    .await;
    is_changed |= waited != WaitResult::Unchanged;
    RefreshedState { is_changed, evidence, placement }
}

impl RefreshedState {
    pub(in crate::session) fn check_cluster(&self, settings: &Settings, options: &ActOptions) -> Result<(), Failure> {
        misplaced::refuse_other_cluster(settings, options, &self.evidence.observed, &self.placement)
    }

    /// Whether the state has changed since the first plan was begun.
    pub(in crate::session) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Compares a database of any size if the plan removes a running voter, which may be the only one with some data.
    pub(in crate::session) async fn compare_before_removal(
        mut self,
        context: &Context,
        plan: &Plan,
        transport: &dyn Transport,
    ) -> DataComparison {
        let was_skipped = matches!(self.evidence.routine_comparison.take(), Some(Err(_)));
        if !was_skipped || !plan.calls().any(|(_, call)| removes_running_voter(plan, call)) {
            return DataComparison::NothingNew;
        }

        let differs = finds_new_difference(
            &mut self.evidence,
            &plan.cluster,
            transport,
            plan.cluster.call_timeout,
            LargeDatabasePolicy::Always,
        )
        .await;
        if matches!(self.evidence.routine_comparison, Some(Err(_))) {
            context.ui.warn("failed to compare the members' data, so this plan assumes that it is the same");
            context.ui.hint(etcdops("health").arg("--deep"));
        }
        if differs { DataComparison::NewDifference } else { DataComparison::NothingNew }
    }
}

fn removes_running_voter(plan: &Plan, call: &PlannedCall) -> bool {
    let named = call.effects().removed_member();
    let member = named.and_then(|word| plan.baseline.model.find(word).ok()?);
    member.is_some_and(|member| member.up && !member.learner)
}
