//! Evaluates the `done_when` and `expect` conditions of a call.

use std::time::Duration;

use serde_json::{Value, json};

use super::CallExecutor;
use super::wait::WaitTracker;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::engine::event::CallEnd;
use crate::engine::registry;
use crate::engine::run::driver::Halt;
use crate::engine::run::state::{State, read_slot};
use crate::op::{Observations, Query};
use crate::step::condition::{Condition, Unmet};
use crate::step::deferred::{self, Slot};
use crate::step::{Invocation, SUMMARY_KEY, StepContext};

/// The pause between polls while an expectation holds: some must hold several times in a row.
const STABLE_POLL_INTERVAL: Duration = Duration::from_millis(20);
const DEFAULT_EXPECT_TIMEOUT: Span = Span(Duration::from_secs(60));

/// The message of each condition if all hold, or else the first failure.
type Verdicts = Result<Vec<String>, CheckFailure>;

/// A failed guard or expectation.
pub(super) struct CheckFailure {
    pub(super) message: String,
    pub(super) hint: Option<Hint>,
}

impl From<String> for CheckFailure {
    fn from(message: String) -> Self {
        Self { message, hint: None }
    }
}

impl From<Unmet> for CheckFailure {
    fn from(unmet: Unmet) -> Self {
        match unmet {
            Unmet::Failed { detail: message, hint } => Self { message, hint },
            Unmet::Unknown(reason) => reason.into(),
        }
    }
}

impl CallExecutor<'_, '_, '_> {
    /// Whether the step's `done_when` holds, so that there is nothing to do.
    pub(super) async fn is_already_done(&self) -> Result<bool, Halt> {
        if self.call.done_when.is_empty() {
            return Ok(false);
        }
        Ok(self.check_conditions(&self.call.done_when).await?.is_ok())
    }

    /// Polls the `expect` conditions until they have held often enough in a row, or the [`WaitTracker`] ends the wait.
    pub(super) async fn wait_for_expectations(&mut self, output: Value, already: bool) -> Result<CallEnd, Halt> {
        let within = self.step.within.unwrap_or(DEFAULT_EXPECT_TIMEOUT);
        let mut tracker = WaitTracker::new(within, self.driver.transport.timeout_clock());
        self.output = output;
        self.poll_interval = STABLE_POLL_INTERVAL;

        let context = self.context();
        let conditions = Conditions(self.bind_conditions(&self.call.expect)?);
        let needed = conditions.0.iter().map(|condition| condition.required_polls()).max().unwrap_or(0);

        let mut in_a_row = 0;
        let mut earlier = None;
        let mut found = Vec::new();
        while in_a_row < needed {
            if earlier.is_some() {
                self.pause().await?;
            }

            let evaluate = |observations: &Observations| conditions.evaluate(&context, observations, earlier.as_ref());
            let (verdict, observations) = if earlier.is_some() {
                self.driver.observe(evaluate).await
            } else {
                // Fresh observations of the step before are reused.
                self.driver.observe_cached(evaluate).await
            };
            if let Some(failure) = self.check_cluster_id(&observations) {
                return Ok(failure);
            }

            match verdict {
                Ok(saw) => {
                    found = saw;
                    in_a_row += 1;
                    self.poll_interval = STABLE_POLL_INTERVAL;
                }
                Err(CheckFailure { message: saw, .. }) => {
                    in_a_row = 0;
                    match self.check_progress(&mut tracker, &conditions, &observations, earlier.as_ref(), &saw).await {
                        Ok(progress) => self.show_waiting(&progress),
                        Err(CheckFailure { message, hint }) => return Ok(CallEnd::failed(message, hint)),
                    }
                }
            }
            earlier = Some(observations);
        }

        // A step that only waits reports what its conditions saw.
        let has_message = self.call.effects().only_waits() && !found.is_empty();
        let output = if has_message { json!({ SUMMARY_KEY: found.join("; ") }) } else { self.output.take() };
        Ok(CallEnd::Done { output, already })
    }

    /// Fails the call if a member serves a different cluster than the recovered one.
    fn check_cluster_id(&self, observations: &Observations) -> Option<CallEnd> {
        let observed = observations.peek(&Query::Cluster)?;
        let broken = self.driver.detect_wrong_cluster(self.step, observed)?;

        let reason = format!("the plan promised {}, but {}", broken.promised, broken.found.trim_end_matches('.'));
        let hint = Hint::when("check which data directory etcd uses there", etcdops("config check"));
        Some(CallEnd::failed(reason, Some(hint)))
    }

    pub(super) fn bind_conditions(&self, list: &[Invocation]) -> Result<Vec<Box<dyn Condition>>, Halt> {
        list.iter().map(|named| self.bind_condition(named)).collect()
    }

    pub(super) fn bind_condition(&self, named: &Invocation) -> Result<Box<dyn Condition>, Halt> {
        let resolved = self
            .driver
            .recorder
            .with_state(|state| deferred::resolve_slots(&named.with, &|slot| self.find_slot_value(state, slot)));
        let with = resolved.map_err(Halt::Bug)?;
        registry::build_condition(&Invocation { name: named.name.clone(), with }).map_err(Halt::Bug)
    }

    /// Prefers the call's own output, which is not recorded until its expectations hold.
    fn find_slot_value(&self, state: &State, slot: &Slot) -> Option<Value> {
        let is_own = slot.step == self.step.path && slot.host == self.call.host;
        if is_own && let Some(value) = read_slot(&self.output, slot) {
            return Some(value);
        }
        state.output(slot)
    }

    /// Evaluates the conditions with fresh observations.
    pub(super) async fn check_conditions(&self, list: &[Invocation]) -> Result<Verdicts, Halt> {
        let context = self.context();
        let conditions = Conditions(self.bind_conditions(list)?);
        Ok(self.driver.evaluate(|observations| conditions.evaluate(&context, observations, None)).await)
    }
}

/// Conditions that must all hold.
#[derive(Default)]
pub(super) struct Conditions(pub(super) Vec<Box<dyn Condition>>);

impl Conditions {
    /// Does not stop at the first failure, so that all queries are requested in the same round.
    pub(super) fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        earlier: Option<&Observations>,
    ) -> Verdicts {
        let verdicts: Vec<_> =
            self.0.iter().map(|condition| condition.evaluate(context, observations, earlier)).collect();
        verdicts.into_iter().map(|verdict| verdict.map_err(CheckFailure::from)).collect()
    }
}
