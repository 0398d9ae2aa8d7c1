//! Probes calls and releases holds outside the executor's loop, without writing to the journal.

use super::{CallExecutor, MAX_POLL_INTERVAL};
use crate::engine::plan::types::{PlannedCall, PlannedStep, StepCall};
use crate::engine::run::driver::Driver;
use crate::step::{NotDone, Probe};

/// Returns the observed state if a hold was undone and can be reacquired. A hold that stops a member is reacquired only
/// if the cluster matches the model. Otherwise the steps inside it report the problem.
pub(in crate::engine::run) async fn hold_lost(
    driver: &Driver<'_, '_>,
    (take, taken): StepCall<'_>,
    (give, given): StepCall<'_>,
) -> Option<String> {
    let (take, give) = (CallExecutor::new(driver, take, taken).ok()?, CallExecutor::new(driver, give, given).ok()?);
    if give.probe().await.is_err() {
        return None;
    }
    let Err(NotDone::NotYet(saw)) = take.probe().await else {
        return None;
    };
    (!taken.takes_member_down || take.model_differs().await.is_none()).then_some(saw)
}

/// Probes the outcome of an earlier call.
pub(in crate::engine::run) async fn probe(
    driver: &Driver<'_, '_>,
    step: &PlannedStep,
    call: &PlannedCall,
) -> Option<Probe> {
    Some(CallExecutor::new(driver, step, call).ok()?.probe().await)
}

/// Returns whether the probe confirms the release. Nothing is recorded in the journal.
pub(in crate::engine::run) async fn give_back(driver: &Driver<'_, '_>, step: &PlannedStep, call: &PlannedCall) -> bool {
    let Ok(executor) = CallExecutor::new(driver, step, call) else {
        return false;
    };
    let context = executor.context();
    while executor.has_time() {
        let (probe, observations) = driver.observe(|observations| executor.ask(None, observations)).await;
        if probe.is_ok() {
            return true;
        }
        if let Some(next) = executor.action.next_call(&context, &observations) {
            let _replied = driver.transport.perform(&next, &executor).await;
        }
        driver.transport.pause(MAX_POLL_INTERVAL).await;
    }
    false
}

impl CallExecutor<'_, '_, '_> {
    async fn probe(&self) -> Probe {
        let (context, before) = (self.context(), self.so_far().before);
        self.driver.observe(|observations| self.action.probe(&context, before.as_ref(), observations)).await.0
    }
}
