//! Checks before each change that the host still has the planned etcd, and that no more writes would be lost than were
//! confirmed.

use std::time::Duration;

use futures_util::future::join_all;

use super::{Driver, Halt, RunResult};
use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::engine::event::{CallEnd, RunOutcome};
use crate::engine::plan::types::{PlannedCall, PlannedStep, StepCall};
use crate::engine::run::executor::{find_start_hazard, release_hold};
use crate::engine::run::left_behind;
use crate::engine::run::lock::LockLost;
use crate::op::{self, DataDirState, Observations, Query};
use crate::procedures::recovery::assess::text::{EXCEEDED, PLAN_AGAIN};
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

impl Driver<'_, '_> {
    /// Returns an error message if the call's host has a different etcd than during planning.
    pub(in crate::engine::run) fn find_target_mismatch(
        &self,
        (step, call): StepCall<'_>,
        observations: &Observations,
    ) -> Option<String> {
        let host = call.host.as_deref()?;
        let target = self.plan.targets.for_call(call)?;
        let is_own_data = self.has_begun(|other| {
            let configures = matches!(other.effects().settings, Some(SettingsEffect::Configures { .. }));
            let creates_data = target.ids.is_none() && (other.starts_member() || configures);
            other.host == call.host && (creates_data || target.change_level(other) >= ChangeLevel::Data)
        });
        if step.risk == Risk::ReadOnly
            || step.releases_hold()
            || target.change_level(call) == ChangeLevel::Nothing
            || is_own_data
        {
            return None;
        }
        let found = match observations.service(host) {
            Ok(service) => service.ids?,
            Err(error) => return Some(format!("not checked: the identity of the etcd on {host} ({error})")),
        };
        let is_expected = match target.ids {
            Some(planned) => planned == found,
            None => Some(found.cluster) == self.plan.baseline.cluster_id,
        };
        // A host that boots without data may bootstrap an empty cluster.
        // If the data cannot be read, it does not count as blank.
        if is_expected || observations.query_host(host, op::ReadDataDir).is_ok_and(DataDirState::is_blank) {
            return None;
        }
        let planned = target.ids.map_or_else(|| "no data".to_owned(), |ids| ids.to_string());
        Some(format!("{host} now has {found}, but the plan found {planned} there"))
    }

    /// Compares the disks with the plan's loss limit before a step stops etcd or changes its data. All hosts are read
    /// first, so that a step never replaces the data of only some. Returns the failure to record if the calls must not
    /// be made.
    pub(super) async fn check_loss(&self, step: &PlannedStep) -> Result<Option<CallEnd>, Halt> {
        let plan = self.plan;
        let changes_data = |call: &PlannedCall| plan.targets.change_level(call) >= ChangeLevel::Data;
        let is_final = step.calls.iter().any(changes_data);
        if step.releases_hold() || !is_final && !step.calls.iter().any(|call| call.takes_member_down) {
            return Ok(None);
        }
        let ends_history = left_behind::replaces_cluster(plan)
            || plan.calls().any(|(_, call)| plan.targets.change_level(call) == ChangeLevel::History);
        let is_reversible = ends_history && !self.has_begun(|call| changes_data(call) || call.starts_member());
        let is_due = |host: &String| {
            let is_here = |call: &PlannedCall| call.host.as_ref() == Some(host);
            is_reversible
                || step.calls.iter().any(|call| is_here(call) && changes_data(call))
                    && !self.has_begun(|call| is_here(call) && (changes_data(call) || call.starts_member()))
        };
        let marks: Vec<_> =
            plan.loss.0.iter().filter(|(host, mark)| mark.up_to != UpTo::Stop && is_due(host)).collect();
        let until = self.deadline(READ_TIMEOUT);
        // Reading a disk begins with an inspection of the service. These queries share it, and cache it for the step.
        let services: Vec<Query> = marks.iter().map(|(host, _)| Query::service(host)).collect();
        loop {
            let (((excess, read_error), _), _) = tokio::join!(
                self.observe(|observations| self.compare_disks(&marks, is_reversible && !is_final, observations)),
                Box::pin(self.run_queries(&services))
            );
            if !excess.reasons.is_empty() {
                if is_reversible {
                    return Err(Halt::LossExceeded(excess));
                }
                let hint = format!("keep these writes: etcdops runs abandon {}, then: etcdops recover", plan.run);
                return Ok(Some(CallEnd::failed(excess.reasons.join(" "), Some(hint))));
            }
            // A stop can be reverted, and the disks are read again after it.
            let Some(reason) = read_error.filter(|_| is_final) else { return Ok(None) };
            if self.transport.now() >= until {
                return Ok(Some(CallEnd::failed(reason, Some("etcdops config check".to_owned()))));
            }
            self.transport.pause(Duration::from_secs(1)).await;
        }
    }

    /// Also returns the error of a host whose data can no longer be read.
    fn compare_disks(
        &self,
        marks: &[(&String, &DataMark)],
        is_before_stop: bool,
        observations: &Observations,
    ) -> (ExcessLoss, Option<String>) {
        let mut excess = ExcessLoss::default();
        let mut read_error = None;
        let model = &self.plan.baseline.model;
        let was_down = !model.has_quorum()
            && !model.has_unobserved_quorum
            && self.plan.loss.0.values().all(|mark| mark.up_to == UpTo::LastEntry);
        if is_before_stop
            && was_down
            && observations.cluster().is_ok_and(|now| now.quorum_verified && now.read_revision > Some(1))
        {
            excess.reasons.push(format!("{} has quorum again.", self.plan.cluster.name));
        }
        for &(host, mark) in marks {
            match observations.query_host(host, op::ReadCurrentData).map(DataMark::of) {
                Ok(now) => {
                    excess.reasons.extend(mark.excess(host, &now));
                    excess.served.extend((mark.intact && now.last_entry > mark.last_entry).then(|| host.clone()));
                }
                Err(error) if mark.cluster.is_some() || !error.is_removable_obstacle() => {
                    read_error = Some(format!("cannot check {host} for writes since the plan was made: {error}"));
                }
                Err(_) => {}
            }
        }
        (excess, read_error)
    }

    fn has_begun(&self, is_wanted: impl Fn(&PlannedCall) -> bool) -> bool {
        self.recorder.with_state(|state| {
            let mut calls = self.plan.calls().filter(|(_, call)| is_wanted(call));
            calls.any(|(step, call)| {
                state.call(&step.path, call.host.as_deref()).is_some_and(|made| made.last_attempt() > 0)
            })
        })
    }

    /// Ends a run that would lose more than was confirmed. No data has changed, so the members serve as before.
    pub(super) async fn roll_back_and_abandon(&self, excess: ExcessLoss) -> RunResult {
        if let Some(LockLost::Adopted(reason) | LockLost::Gone(reason)) = self.check_lock().await {
            return self.report_takeover(&reason);
        }
        let state = self.recorder.state();
        let releases = left_behind::find_release_steps(self.plan, &state).into_iter().flat_map(PlannedStep::with_calls);
        let (overrides, holds): (Vec<_>, Vec<_>) =
            releases.partition(|(_, call)| matches!(call.effects().settings, Some(SettingsEffect::Overrides(_))));
        let mut failures = self.release_holds(overrides).await;
        let fenced = left_behind::find_leftovers(self.plan, &state).into_iter().filter(|left| !left.is_hold);
        let starts = fenced.map(async |left| {
            let host = left.call.host.clone().unwrap_or_default();
            let before = state.call(&left.step.path, Some(&host)).and_then(|stop| stop.before.as_ref());
            let has_run = excess.served.contains(&host) || before.is_some_and(|before| before["running"] == true);
            (has_run && self.start_again((left.step, left.call), &host).await, host)
        });
        let starts = join_all(starts).await;
        failures.extend(self.release_holds(holds).await);

        let hosts = |started: bool| {
            let hosts: Vec<&String> =
                starts.iter().filter(|(done, _)| *done == started).map(|(_, host)| host).collect();
            (!hosts.is_empty()).then(|| and_list(&hosts))
        };
        let outcome = if state.changes_began { RunOutcome::Stopped } else { RunOutcome::Refused };
        RunResult { is_auto_abandoned: true, ..RunResult::new(outcome, EXCEEDED) }
            .causes(excess.reasons)
            .causes(["No data was replaced, and the run is abandoned."])
            .causes(hosts(true).map(|hosts| format!("Started etcd again on {hosts}.")))
            .causes(hosts(false).map(|hosts| format!("etcd stays stopped and fenced on {hosts}.")))
            .causes(failures)
            .hints([PLAN_AGAIN])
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

    async fn start_again(&self, (step, fence): StepCall<'_>, host: &str) -> bool {
        let action = service_start::unfence_and_start().into();
        self.observe(|observations| find_start_hazard(host, observations)).await.0.is_none()
            && release_hold(self, step, &PlannedCall { action, ..fence.clone() }).await
    }
}
