//! Probes calls and releases holds outside the executor's loop, without writing to the journal.

use super::{CallExecutor, MAX_POLL_INTERVAL};
use crate::engine::plan::types::{PlannedCall, PlannedStep, StepCall};
use crate::engine::run::driver::Driver;
use crate::step::{NotDone, Probe};

/// Returns the observed state if a hold was undone and can be reacquired. A hold that stops a member is reacquired only
/// if the cluster matches the model. Otherwise the steps inside it report the problem.
pub(in crate::engine::run) async fn detect_lost_hold(
    driver: &Driver<'_, '_>,
    (acquire, acquire_call): StepCall<'_>,
    (release, release_call): StepCall<'_>,
) -> Option<String> {
    let acquire = CallExecutor::new(driver, acquire, acquire_call).ok()?;
    let release = CallExecutor::new(driver, release, release_call).ok()?;

    let is_released = release.probe().await.is_ok();
    if !is_released {
        return None;
    }
    let Err(NotDone::NotYet(saw)) = acquire.probe().await else {
        return None;
    };

    if acquire_call.takes_member_down && acquire.find_model_mismatch().await.is_some() {
        return None;
    }
    Some(saw)
}

/// Probes the outcome of an earlier call.
pub(in crate::engine::run) async fn probe_call(
    driver: &Driver<'_, '_>,
    step: &PlannedStep,
    call: &PlannedCall,
) -> Option<Probe> {
    Some(CallExecutor::new(driver, step, call).ok()?.probe().await)
}

/// Returns whether the probe confirms the release. Nothing is recorded in the journal.
pub(in crate::engine::run) async fn release_hold(
    driver: &Driver<'_, '_>,
    step: &PlannedStep,
    call: &PlannedCall,
) -> bool {
    let Ok(executor) = CallExecutor::new(driver, step, call) else {
        return false;
    };

    let context = executor.context();
    while executor.has_time() {
        let (probe, observations) =
            driver.observe(|observations| executor.probe_and_prefetch(None, observations)).await;
        if probe.is_ok() {
            return true;
        }

        if let Some(next) = executor.action.next_call(&context, &observations) {
            // The next probe decides the outcome, not the reply.
            let _ = driver.transport.perform(&next, &executor).await;
        }
        driver.transport.pause(MAX_POLL_INTERVAL).await;
    }
    false
}

impl CallExecutor<'_, '_, '_> {
    async fn probe(&self) -> Probe {
        let context = self.context();
        let before = self.call_state().before;
        self.driver.evaluate(|observations| self.action.probe(&context, before.as_ref(), observations)).await
    }
}
