//! Handles failed calls, which may still be running, may have taken effect, or may succeed on a retry.

use std::time::Duration;

use jiff::Timestamp;

use super::{CallExecutor, MAX_POLL_INTERVAL, SHORTEST_PAUSE, Turn, later};
use crate::engine::event::CallEnd;
use crate::engine::run::driver::Halt;
use crate::op::host::{DetachedState, HostResponse};
use crate::op::{self, Call, CallError, CallTarget, Fault, Observation, Observations, Query};

impl CallExecutor<'_, '_, '_> {
    /// Decides whether to retry a failed call whose effect the probe does not show.
    pub(super) fn after_failure(&mut self, error: &CallError, saw: &str, observations: &Observations) -> Turn {
        let again = error.maybe_done || self.action.is_temporary(error);
        if again && self.has_time() {
            self.waiting(&format!("{error}; {saw}"));
            // A call that may still take effect is repeated only after some time, unless repeating it does no harm.
            self.refused = !error.maybe_done;
            if self.refused || self.action.is_repeatable() {
                self.pause = self.next_try(error);
                self.last_call = None;
            } else {
                self.settle();
            }
            return Turn::Again;
        }
        if error.maybe_done {
            return Turn::End(CallEnd::InDoubt { why: error.to_string() });
        }
        let left = self.action.describe_leftovers(&self.context(), error, observations);
        Turn::End(CallEnd::Failed { why: error.to_string(), hint: left.or_else(|| error.next_step()) })
    }

    /// If the error is known to clear at a certain time, waits until then and retries quickly afterwards.
    fn next_try(&self, error: &CallError) -> Duration {
        let passes = self.action.retry_delay_after_start(error).zip(self.last_start());
        let Some(due) = passes.map(|(after, started)| later(started, after.0)) else {
            return MAX_POLL_INTERVAL;
        };
        let now = self.driver.transport.now();
        let between = now.duration_since(due).unsigned_abs();
        if now < due { between } else { (between / 4).clamp(SHORTEST_PAUSE, MAX_POLL_INTERVAL) }
    }

    /// The time of this run's last call that starts a member.
    fn last_start(&self) -> Option<Timestamp> {
        let starts = self.driver.plan.calls().filter(|(_, call)| call.starts_member());
        self.driver.recorder.with_state(|state| {
            starts.filter_map(|(step, call)| state.call(&step.path, call.host.as_deref())?.started_at).max()
        })
    }

    /// Allows a call whose reply was lost to be repeated, but only once it can no longer take effect.
    fn settle(&mut self) {
        let started = self.so_far().started_at;
        let settled = started.is_none_or(|at| self.driver.transport.now() >= later(at, self.action.settle_time().0));
        if settled {
            self.last_call = None;
        } else {
            self.failure =
                Some(CallError::new(Fault::ConnectionLost, &self.call.describe, self.place(), "the reply was lost"));
        }
    }

    /// Waits for a change that is still running on the host after its reply was lost, so that changes never overlap.
    /// Returns `Some` on timeout.
    pub(super) async fn drain(&mut self) -> Result<Option<CallEnd>, Halt> {
        let Some(host) = self.call.host.as_ref().filter(|_| self.unanswered) else {
            return Ok(None);
        };
        let query =
            Query::Host { host: host.clone(), op: op::Detached { tag: self.tag(self.so_far().last_attempt()) }.into() };
        loop {
            let observations = self.driver.see(std::slice::from_ref(&query)).await;
            let seconds = match observations.first() {
                Some(Observation::Host(HostResponse::Detached(DetachedState::Running { seconds }))) => *seconds,
                // The host is unreachable, but the probe may still show the outcome.
                Some(Observation::Failed(_)) => return Ok(None),
                _ => {
                    self.unanswered = false;
                    return Ok(None);
                }
            };
            let reason = format!("an earlier attempt is still running on {host} after {seconds}s");
            if !self.has_time() {
                return Ok(Some(CallEnd::InDoubt { why: reason }));
            }
            self.waiting(&reason);
            self.pause().await?;
        }
    }
}

pub(super) fn is_change_on_host(call: &Call) -> bool {
    matches!(&call.to, CallTarget::Host { op, .. } if op.is_change())
}
