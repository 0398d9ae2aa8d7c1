//! Checks before each change that the host still has the planned etcd, and that no more writes would be lost than were
//! confirmed.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Driver, Halt, RunResult};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::join::join_all;
use crate::base::timeouts::Freshness;
use crate::engine::event::{CallEnd, RunOutcome};
use crate::engine::plan::targets::Target;
use crate::engine::plan::types::{PlannedCall, PlannedStep, StepCall};
use crate::engine::run::executor::{find_start_hazard, release_hold};
use crate::engine::run::left_behind::{self, Leftover};
use crate::engine::run::state::State;
use crate::op::{self, DataDirState, Observations, Query};
use crate::procedures::recovery::assess::text::{EXCEEDED, plan_again_hint};
use crate::procedures::recovery::assess::{DataMark, UpTo};
use crate::step::Risk;
use crate::step::actions::service_start;
use crate::step::effects::{ChangeLevel, SettingsEffect};

/// The time for which an unreadable host is retried.
const READ_TIMEOUT: Span = Span::seconds(60);

/// Writes that would be lost in addition to the confirmed loss.
#[derive(Debug, Default)]
pub struct ExcessLoss {
    reasons: Vec<String>,
    /// The hosts whose member has served since the plan was made.
    served: Vec<String>,
}

/// The result of comparing the disks with the plan's loss limit.
#[derive(Default)]
struct DiskComparison {
    excess: ExcessLoss,
    /// The error of a host whose data can no longer be read.
    read_error: Option<String>,
}

impl Driver<'_, '_> {
    /// Returns an error message if the call's host has a different etcd than during planning.
    pub(in crate::engine::run) fn find_target_mismatch(
        &self,
        step: &PlannedStep,
        call: &PlannedCall,
        observations: &Observations,
    ) -> Option<String> {
        let host = call.host.as_deref()?;
        let target = self.plan.targets.for_call(call)?;

        let changes_etcd = step.risk != Risk::ReadOnly && target.change_level(call) != ChangeLevel::Nothing;
        if !changes_etcd || step.releases_hold() {
            return None;
        }
        // The planned IDs no longer apply once this run has created or changed the host's data.
        if self.has_begun(|other| other.host == call.host && may_change_ids(target, other)) {
            return None;
        }

        let found = match observations.service(host) {
            Ok(service) => service.storage.ids?,
            Err(error) => return Some(format!("not checked: the identity of the etcd on {host} ({error})")),
        };
        let is_expected = match target.ids {
            Some(planned) => planned == found,
            None => Some(found.cluster) == self.plan.baseline.cluster_id,
        };
        if is_expected {
            return None;
        }

        // A host that boots without data may bootstrap an empty cluster. Unreadable data does not count as blank.
        let is_blank = observations.query_host(host, op::ReadDataDir).is_ok_and(DataDirState::is_blank);
        if is_blank {
            return None;
        }

        let planned = target.ids.map_or_else(|| "no data".to_owned(), |ids| ids.to_string());
        Some(format!("{host} now has {found}, but the plan found {planned} there"))
    }

    /// Compares the disks with the plan's loss limit before a step stops etcd or changes its data. All hosts are read
    /// first, so that a step never replaces the data of only some. Returns the failure to record if the calls must not
    /// be made.
    pub(in crate::engine::run) async fn check_loss(&self, step: &PlannedStep) -> Result<Option<CallEnd>, Halt> {
        let changes_data = step.calls.iter().any(|call| self.changes_data(call));
        let stops_member = step.calls.iter().any(|call| call.takes_member_down);
        if step.releases_hold() || !(changes_data || stops_member) {
            return Ok(None);
        }

        let can_roll_back = self.can_roll_back();
        let is_before_stop = can_roll_back && !changes_data;
        let marks = self.select_marks(step, can_roll_back);
        let until = self.deadline(READ_TIMEOUT);

        loop {
            let disks = Freshness::start();
            let DiskComparison { excess, read_error } = self.read_disks(&marks, is_before_stop).await;
            if disks.is_lost() {
                continue;
            }

            if !excess.reasons.is_empty() {
                if can_roll_back {
                    return Err(Halt::LossExceeded(excess));
                }
                let abandon = etcdops("runs abandon").arg(&self.plan.run);
                let hint = Hint::after(Hint::when("keep these writes", abandon) + ", then", etcdops("recover"));
                return Ok(Some(CallEnd::failed(excess.reasons.join(" "), Some(hint))));
            }

            let Some(reason) = read_error else { return Ok(None) };
            // An unreadable disk does not block a stop, which can be reverted. The disks are read again after it.
            if !changes_data {
                return Ok(None);
            }

            if self.transport.timeout_clock() >= until {
                return Ok(Some(CallEnd::failed(reason, Some(etcdops("config check").into()))));
            }
            self.transport.pause(Duration::from_secs(1)).await;
        }
    }

    /// Whether the plan replaces the cluster's history, and all disks are still untouched by this run.
    fn can_roll_back(&self) -> bool {
        let plan = self.plan;
        let replaces_history = left_behind::replaces_cluster(plan)
            || plan.calls().any(|(_, call)| plan.targets.change_level(call) == ChangeLevel::History);

        replaces_history && !self.has_begun(|call| self.may_write_to_disk(call))
    }

    /// The confirmed loss limit of each host whose disk must be read before this step.
    fn select_marks(&self, step: &PlannedStep, can_roll_back: bool) -> BTreeMap<&str, &DataMark> {
        let mut marks = BTreeMap::new();
        for (host, mark) in &self.plan.loss.0 {
            // The operator has confirmed the loss of all writes until the stop, so there is no limit to exceed.
            if mark.up_to == UpTo::Stop {
                continue;
            }
            if can_roll_back || self.is_first_data_change(step, host) {
                marks.insert(host.as_str(), mark);
            }
        }
        marks
    }

    /// Whether the step changes the data of a host that this run has not written to. After that, the run's own writes
    /// would count as an additional loss.
    fn is_first_data_change(&self, step: &PlannedStep, host: &str) -> bool {
        let is_on_host = |call: &PlannedCall| call.host.as_deref() == Some(host);
        let changes_data = step.calls.iter().any(|call| is_on_host(call) && self.changes_data(call));

        changes_data && !self.has_begun(|call| is_on_host(call) && self.may_write_to_disk(call))
    }

    fn changes_data(&self, call: &PlannedCall) -> bool {
        self.plan.targets.change_level(call) >= ChangeLevel::Data
    }

    fn may_write_to_disk(&self, call: &PlannedCall) -> bool {
        self.changes_data(call) || call.starts_member()
    }

    async fn read_disks(&self, marks: &BTreeMap<&str, &DataMark>, is_before_stop: bool) -> DiskComparison {
        // Reading a disk begins with an inspection of the service. These queries share it, and cache it for the step.
        let services: Vec<Query> = marks.keys().copied().map(Query::service).collect();
        let (comparison, _) = tokio::join!(
            self.evaluate(|observations| self.compare_disks(marks, is_before_stop, observations)),
            Box::pin(self.run_queries(&services))
        );
        comparison
    }

    fn compare_disks(
        &self,
        marks: &BTreeMap<&str, &DataMark>,
        is_before_stop: bool,
        observations: &Observations,
    ) -> DiskComparison {
        let mut excess = ExcessLoss::default();
        let mut read_error = None;

        if is_before_stop && self.has_regained_quorum(observations) {
            excess.reasons.push(format!("{} has quorum again.", self.plan.cluster.name));
        }

        for (&host, mark) in marks {
            match observations.query_host(host, op::ReadCurrentData).map(DataMark::of) {
                Ok(now) => {
                    excess.reasons.extend(mark.excess(host, &now));
                    if mark.intact && now.last_entry > mark.last_entry {
                        excess.served.push(host.to_owned());
                    }
                }
                // The plan could not read a cluster's data on this host, so a failure to access it does not block the
                // step.
                Err(error) if mark.cluster.is_none() && error.is_removable_obstacle() => {}
                Err(error) => {
                    read_error = Some(format!("cannot check {host} for writes since the plan was made: {error}"));
                }
            }
        }

        DiskComparison { excess, read_error }
    }

    /// Whether a cluster that was down during planning serves its data again. The operator has not confirmed a stop of
    /// a serving cluster.
    fn has_regained_quorum(&self, observations: &Observations) -> bool {
        let model = &self.plan.baseline.model;
        let was_down = !model.has_quorum()
            && !model.has_unobserved_quorum
            && self.plan.loss.0.values().all(|mark| mark.up_to == UpTo::LastEntry);
        if !was_down {
            return false;
        }

        // An empty cluster is at revision 1.
        observations.cluster().is_ok_and(|now| now.quorum_verified && now.read_revision > Some(1))
    }

    /// Whether any process of this run has attempted a matching call.
    fn has_begun(&self, is_wanted: impl Fn(&PlannedCall) -> bool) -> bool {
        self.recorder.with_state(|state| {
            self.plan.calls().any(|(step, call)| is_wanted(call) && state.was_ever_attempted(&step.path, call))
        })
    }

    /// Ends a run that would lose more than was confirmed. No data has changed, so the members serve as before.
    pub(super) async fn roll_back_and_abandon(&self, excess: ExcessLoss) -> RunResult {
        if let Some(reason) = self.detect_takeover().await {
            return self.report_takeover(&reason);
        }

        let state = self.recorder.state();
        let releases = left_behind::find_release_steps(self.plan, &state).into_iter().flat_map(PlannedStep::with_calls);
        let (overrides, other_holds): (Vec<_>, Vec<_>) =
            releases.partition(|(_, call)| matches!(call.effects().settings, Some(SettingsEffect::Overrides(_))));
        let mut fences = left_behind::find_leftovers(self.plan, &state);
        fences.retain(|leftover| !leftover.is_hold);

        // Overrides are reverted first, so that etcd starts with its own settings.
        let mut failures = self.release_holds(overrides).await;
        let starts = join_all(fences.iter().map(|fence| self.start_again_if_safe(fence, &state, &excess))).await;
        failures.extend(self.release_holds(other_holds).await);
        Box::pin(self.run_abandonment_hooks()).await;

        let mut started = Vec::new();
        let mut still_fenced = Vec::new();
        for (fence, is_started) in fences.iter().zip(starts) {
            let host = fence.call.host.clone().unwrap_or_default();
            if is_started {
                started.push(host);
            } else {
                still_fenced.push(host);
            }
        }

        let mut causes = excess.reasons;
        causes.push("No data was replaced, and the run is abandoned.".to_owned());
        if !started.is_empty() {
            causes.push(format!("Started etcd again on {}.", and_list(&started)));
        }
        if !still_fenced.is_empty() {
            causes.push(format!("etcd stays stopped and fenced on {}.", and_list(&still_fenced)));
        }
        causes.extend(failures);

        let outcome = if state.changes_began { RunOutcome::Stopped } else { RunOutcome::Refused };
        RunResult { is_auto_abandoned: true, ..RunResult::new(outcome, EXCEEDED) }
            .causes(causes)
            .hint(plan_again_hint())
    }

    /// Returns a message for each hold that could not be released.
    async fn release_holds(&self, holds: Vec<StepCall<'_>>) -> Vec<String> {
        let mut failures = Vec::new();
        for (step, call) in holds {
            if !release_hold(self, step, call).await {
                failures.push(format!("Cleanup failed: {}", left_behind::describe_with_host(call)));
            }
        }
        failures
    }

    /// Lifts a fence and starts etcd. Returns whether etcd was started.
    async fn start_again_if_safe(&self, fence: &Leftover<'_>, state: &State, excess: &ExcessLoss) -> bool {
        let host = fence.call.host.clone().unwrap_or_default();

        // The rollback must not start a member that was down without this run.
        let before_stop = state.call(&fence.step.path, Some(&host)).and_then(|stop| stop.before.as_ref());
        let was_running = before_stop.is_some_and(|before| before["running"] == true);
        if !was_running && !excess.served.contains(&host) {
            return false;
        }

        let hazard = self.evaluate(|observations| find_start_hazard(&host, observations)).await;
        if hazard.is_some() {
            return false;
        }

        let start = PlannedCall { action: service_start::unfence_and_start().into(), ..fence.call.clone() };
        release_hold(self, fence.step, &start).await
    }
}

/// Whether the call changes the target's data, or creates data on a target that had none.
fn may_change_ids(target: &Target, call: &PlannedCall) -> bool {
    let configures = matches!(call.effects().settings, Some(SettingsEffect::Configures { .. }));
    let creates_data = target.ids.is_none() && (call.starts_member() || configures);

    creates_data || target.change_level(call) >= ChangeLevel::Data
}
