//! Handles failed calls, which may still be running, may have taken effect, or may succeed on a retry.

use std::time::Duration;

use jiff::Timestamp;

use super::{CallExecutor, Flow, MAX_POLL_INTERVAL, MIN_POLL_INTERVAL, add_duration};
use crate::engine::event::CallEnd;
use crate::engine::run::driver::Halt;
use crate::op::host::{DetachedState, HostResponse};
use crate::op::{self, Call, CallError, CallTarget, Fault, Observation, Observations, Query};

impl CallExecutor<'_, '_, '_> {
    /// Decides whether to retry a failed call whose effect the probe does not show.
    pub(super) fn handle_failure(&mut self, error: &CallError, saw: &str, observations: &Observations) -> Flow {
        let can_retry = error.maybe_done || self.action.is_temporary(error);
        if can_retry && self.has_time() {
            self.show_waiting(&format!("{error}; {saw}"));

            // A call that may still take effect is repeated only after some time, unless repeating it does no harm.
            self.was_refused = !error.maybe_done;
            if self.was_refused || self.action.is_repeatable() {
                self.poll_interval = self.retry_delay(error);
                self.last_call = None;
            } else {
                self.allow_retry_once_settled();
            }
            return Flow::Continue;
        }

        if error.maybe_done {
            return Flow::End(CallEnd::InDoubt { why: error.to_string() });
        }

        let leftovers = self.action.describe_leftovers(&self.context(), error, observations);
        Flow::End(CallEnd::failed(error.to_string(), leftovers.or_else(|| error.next_step())))
    }

    /// If the error is known to clear at a certain time, waits until then and retries quickly afterwards.
    fn retry_delay(&self, error: &CallError) -> Duration {
        let (Some(delay), Some(started)) = (self.action.retry_delay_after_start(error), self.last_start()) else {
            return MAX_POLL_INTERVAL;
        };

        let clears_at = add_duration(started, delay.0);
        let now = self.driver.transport.now();
        let distance = now.duration_since(clears_at).unsigned_abs();
        if now < clears_at { distance } else { (distance / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL) }
    }

    /// The time of this run's last call that starts a member.
    fn last_start(&self) -> Option<Timestamp> {
        let starts = self.driver.plan.calls().filter(|(_, call)| call.starts_member());
        self.driver.recorder.with_state(|state| {
            starts.filter_map(|(step, call)| state.call(&step.path, call.host.as_deref())?.started_at).max()
        })
    }

    /// Allows a call whose reply was lost to be repeated, but only once it can no longer take effect.
    fn allow_retry_once_settled(&mut self) {
        let started = self.call_state().started_at;
        let settled =
            started.is_none_or(|at| self.driver.transport.now() >= add_duration(at, self.action.settle_time().0));
        if settled {
            self.last_call = None;
        } else {
            self.failure = Some(CallError::new(
                Fault::ConnectionLost,
                &self.call.describe,
                self.target_name(),
                "the reply was lost",
            ));
        }
    }

    /// Waits for a change that is still running on the host after its reply was lost, so that changes never overlap.
    /// Returns `Some` on timeout.
    pub(super) async fn wait_for_detached_call(&mut self) -> Result<Option<CallEnd>, Halt> {
        if !self.is_reply_lost {
            return Ok(None);
        }
        let Some(host) = &self.call.host else { return Ok(None) };

        let tag = self.tag(self.call_state().last_attempt());
        let query = Query::Host { host: host.clone(), op: op::Detached { tag }.into() };

        loop {
            let observations = self.driver.run_queries(std::slice::from_ref(&query)).await;
            let seconds = match observations.first() {
                Some(Observation::Host(HostResponse::Detached(DetachedState::Running { seconds }))) => *seconds,
                // The host is unreachable, but the probe may still show the outcome.
                Some(Observation::Failed(_)) => return Ok(None),
                _ => {
                    self.is_reply_lost = false;
                    return Ok(None);
                }
            };

            let reason = format!("an earlier attempt is still running on {host} after {seconds}s");
            if !self.has_time() {
                return Ok(Some(CallEnd::InDoubt { why: reason }));
            }
            self.show_waiting(&reason);
            self.pause().await?;
        }
    }
}

pub(super) fn is_change_on_host(call: &Call) -> bool {
    matches!(&call.to, CallTarget::Host { op, .. } if op.is_change())
}
