//! Checks on resume that the finished calls on which the remaining steps depend are still in effect.

use super::{Driver, Halt};
use crate::base::join::join_all;
use crate::engine::event::EventKind;
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep, StepCall};
use crate::engine::run::executor;
use crate::engine::run::state::{State, find_holds_to_recheck, find_service_calls_to_recheck};
use crate::observe::parallel::query_in_parallel;
use crate::op::host::HostResponse;
use crate::op::{Observation, Query};
use crate::step::effects::{FileEffect, Replacement};
use crate::step::{Effects, NotDone};
use crate::transport::Transport;

/// A finished call that is no longer in effect.
pub struct UndoneCall<'p> {
    pub step: &'p PlannedStep,
    pub call: &'p PlannedCall,
    /// The observed state that shows this.
    pub saw: String,
}

/// The starts and stops of etcd that must be repeated.
///
/// A started etcd may have exited for a reason that is now fixed, such as a full disk. A stopped etcd may have been
/// started by an operator or a reboot, and the next step must not change the data of a running member.
pub async fn find_undone_service_calls<'p>(
    plan: &'p Plan,
    state: &State,
    transport: &dyn Transport,
) -> Vec<UndoneCall<'p>> {
    let candidates = find_service_calls_to_recheck(plan, state);
    let queries: Vec<Query> =
        candidates.iter().filter_map(|(_, call)| call.host.as_deref().map(Query::service)).collect();
    let observations = query_in_parallel(&queries, &plan.cluster, transport, plan.cluster.call_timeout).await;

    let mut undone = Vec::new();
    for ((step, call), observation) in candidates.into_iter().zip(observations) {
        let Observation::Host(HostResponse::Service(service)) = observation else { continue };
        let saw = format!("its unit is {}", service.unit.active);

        if call.starts_member() {
            if service.is_verified_stopped() {
                undone.push(UndoneCall { step, call, saw });
            }
        } else if service.is_active() {
            // The member may have become the leader again.
            if let Some((move_step, move_call)) = find_leader_move(plan, state, step, call) {
                let reason = format!("etcd is running again on {}", call.host.as_deref().unwrap_or_default());
                undone.push(UndoneCall { step: move_step, call: move_call, saw: reason });
            }
            undone.push(UndoneCall { step, call, saw });
        }
    }
    undone
}

/// The move of leadership away from this host's member, right before its stop.
fn find_leader_move<'p>(
    plan: &'p Plan,
    state: &State,
    stop_step: &PlannedStep,
    stop_call: &PlannedCall,
) -> Option<StepCall<'p>> {
    let earlier = plan.steps.iter().take_while(|earlier| earlier.path != stop_step.path);
    let moves = earlier.flat_map(PlannedStep::with_calls).filter(|(_, call)| call.effects().former_leader().is_some());
    let (step, call) = moves.last()?;

    let former_leader = plan.baseline.model.find_preferring_host(call.effects().former_leader()?).ok()??;
    let was_moved_away = former_leader.host == stop_call.host && state.is_call_done(&step.path, call);
    was_moved_away.then_some((step, call))
}

/// Whether the step puts restored data in place, and none of its calls has begun.
fn is_pending_restore(state: &State, step: &PlannedStep) -> bool {
    let restores = step.has_effect(|effects| effects.replacement() == Some(Replacement::Restore));
    let has_begun = step.calls.iter().any(|call| state.call(&step.path, call.host.as_deref()).is_some());
    restores && !has_begun
}

/// Whether the call helps to turn a backup into a data directory.
fn prepares_restore(effects: &Effects) -> bool {
    effects.stages_data() || matches!(effects.files, Some(FileEffect::Uploads(_) | FileEffect::Discards))
}

impl Driver<'_, '_> {
    /// Schedules holds to be reacquired if a reboot or an unrecorded release has undone them.
    pub(super) async fn recheck_holds(&self) -> Result<(), Halt> {
        for hold in self.recorder.with_state(|state| find_holds_to_recheck(self.plan, state)) {
            let acquire = &self.plan.steps[hold.acquire];
            let release = &self.plan.steps[hold.release];

            let checks = acquire.calls.iter().map(|call| self.recheck_hold(acquire, call, release));
            for (call, lost) in acquire.calls.iter().zip(join_all(checks).await) {
                if let Some(saw) = lost {
                    self.schedule_repeat(acquire, call, &saw)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the observed state if the call has acquired its hold, and the hold was undone since.
    async fn recheck_hold(&self, acquire: &PlannedStep, call: &PlannedCall, release: &PlannedStep) -> Option<String> {
        if !self.recorder.with_state(|state| state.is_call_done(&acquire.path, call)) {
            return None;
        }

        let release_call = release.calls.iter().find(|release_call| release_call.host == call.host)?;
        executor::detect_lost_hold(self, (acquire, call), (release, release_call)).await
    }

    /// Schedules the starts and stops that were undone to be repeated.
    pub(super) async fn recheck_services(&self) -> Result<(), Halt> {
        for undone in find_undone_service_calls(self.plan, &self.recorder.state(), self.transport).await {
            self.schedule_repeat(undone.step, undone.call, &undone.saw)?;
        }
        Ok(())
    }

    /// Repeats a restore if its data directory is missing or its verification is outdated. The source file has been
    /// removed by then, so all preparing steps are repeated. Their probes skip finished work.
    pub(super) async fn recheck_restores(&self) -> Result<(), Halt> {
        let steps = &self.plan.steps;
        let restore = self.recorder.with_state(|state| steps.iter().position(|step| is_pending_restore(state, step)));
        let Some(restore) = restore else { return Ok(()) };
        let earlier = &steps[..restore];

        let staging_calls = self.find_finished_calls(earlier, |effects| effects.staging_dir().is_some());
        let probes = staging_calls.into_iter().map(|(step, call)| executor::probe_call(self, step, call));
        let missing = join_all(probes).await.into_iter().find_map(|probe| match probe {
            Some(Err(NotDone::NotYet(saw))) => Some(saw),
            _ => None,
        });
        let Some(saw) = missing else { return Ok(()) };

        for (step, call) in self.find_finished_calls(earlier, prepares_restore) {
            self.schedule_repeat(step, call, &saw)?;
        }
        Ok(())
    }

    fn find_finished_calls<'p>(&self, steps: &'p [PlannedStep], is_wanted: fn(&Effects) -> bool) -> Vec<StepCall<'p>> {
        let calls = steps.iter().flat_map(PlannedStep::with_calls);
        self.recorder.with_state(|state| {
            calls.filter(|(step, call)| is_wanted(call.effects()) && state.is_call_done(&step.path, call)).collect()
        })
    }

    fn schedule_repeat(&self, step: &PlannedStep, call: &PlannedCall, saw: &str) -> Result<(), Halt> {
        let place = call.host.as_deref().unwrap_or(&self.plan.cluster.name);
        let text = format!("Repeating a step that was undone on {place}: {} ({saw})", call.describe);
        Ok(self.recorder.record(EventKind::HoldLost { step: step.path.clone(), host: call.host.clone(), text })?)
    }
}
