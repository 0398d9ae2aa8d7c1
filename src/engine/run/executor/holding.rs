//! Evaluates the `done_when` and `expect` conditions of a call.

use std::time::Duration;

use serde_json::{Value, json};

use super::CallExecutor;
use super::wait::WaitTracker;
use crate::base::duration::Span;
use crate::engine::event::CallEnd;
use crate::engine::registry;
use crate::engine::run::driver::Halt;
use crate::engine::run::state::field;
use crate::op::{Observations, Query};
use crate::step::condition::{Condition, Unmet};
use crate::step::deferred::{self, Slot};
use crate::step::{Invocation, SUMMARY_KEY, StepContext};

/// The pause between polls while an expectation holds: some must hold several times in a row.
const BETWEEN_POLLS: Duration = Duration::from_millis(20);
const EXPECTED_WITHIN: Span = Span(Duration::from_secs(60));

/// The message of each condition if all hold, or else the first failure.
type Verdicts = Result<Vec<String>, Objection>;

/// A failed guard or expectation.
pub(super) struct Objection {
    pub(super) saw: String,
    pub(super) hint: Option<String>,
}

impl From<String> for Objection {
    fn from(saw: String) -> Self {
        Self { saw, hint: None }
    }
}

impl From<Unmet> for Objection {
    fn from(unmet: Unmet) -> Self {
        match unmet {
            Unmet::Failed { detail: saw, hint } => Self { saw, hint },
            Unmet::Unknown(reason) => reason.into(),
        }
    }
}

impl CallExecutor<'_, '_, '_> {
    /// Whether the step's `done_when` holds, so that there is nothing to do.
    pub(super) async fn holds_already(&self) -> Result<bool, Halt> {
        Ok(!self.call.done_when.is_empty() && self.judge(&self.call.done_when).await?.is_ok())
    }

    /// Polls the `expect` conditions until they have held often enough in a row, or the [`WaitTracker`] ends the wait.
    pub(super) async fn expectations(&mut self, output: Value, already: bool) -> Result<CallEnd, Halt> {
        let within = self.step.within.unwrap_or(EXPECTED_WITHIN);
        let mut tracker = WaitTracker::new(within, self.driver.transport.now());
        self.output = output;
        self.pause = BETWEEN_POLLS;
        let context = self.context();
        let conditions = Conditions(self.conditions(&self.call.expect)?);
        let needed = conditions.0.iter().map(|condition| condition.required_polls()).max().unwrap_or(0);
        let (mut in_a_row, mut earlier, mut found) = (0, None, Vec::new());
        while in_a_row < needed {
            if earlier.is_some() {
                self.pause().await?;
            }
            let judge = |observations: &Observations| conditions.judge(&context, observations, earlier.as_ref());
            let (verdict, observations) = if earlier.is_some() {
                self.driver.observe(judge).await
            } else {
                // Fresh observations of the step before are reused.
                self.driver.observe_or_recall(judge).await
            };
            if let Some(broken) =
                observations.peek(&Query::Cluster).and_then(|now| self.driver.wrong_cluster(self.step, now))
            {
                let reason =
                    format!("the plan promised {}, but {}", broken.promised, broken.found.trim_end_matches('.'));
                let hint = "check which data directory etcd uses there: etcdops config check".to_owned();
                return Ok(CallEnd::Failed { why: reason, hint: Some(hint) });
            }
            match verdict {
                Err(Objection { saw: reason, .. }) => {
                    in_a_row = 0;
                    match self.check_progress(&mut tracker, &conditions, &observations, earlier.as_ref(), &reason).await
                    {
                        Ok(progress) => self.waiting(&progress),
                        Err(Objection { saw, hint }) => return Ok(CallEnd::Failed { why: saw, hint }),
                    }
                }
                Ok(saw) => {
                    found = saw;
                    in_a_row += 1;
                    self.pause = BETWEEN_POLLS;
                }
            }
            earlier = Some(observations);
        }
        // A step that only waits reports what its conditions saw.
        let has_message = self.call.action.name == "wait" && !found.is_empty();
        let output = if has_message { json!({ SUMMARY_KEY: found.join("; ") }) } else { self.output.take() };
        Ok(CallEnd::Done { output, already })
    }

    pub(super) fn conditions(&self, list: &[Invocation]) -> Result<Vec<Box<dyn Condition>>, Halt> {
        list.iter().map(|named| self.condition(named)).collect()
    }

    pub(super) fn condition(&self, named: &Invocation) -> Result<Box<dyn Condition>, Halt> {
        let own = |slot: &Slot| {
            let is_own = slot.step == self.step.path && slot.host == self.call.host;
            field(&self.output, slot).filter(|_| is_own)
        };
        let filled = self
            .driver
            .recorder
            .with_state(|state| deferred::resolve_slots(&named.with, &|slot| own(slot).or_else(|| state.output(slot))));
        let with = filled.map_err(Halt::Bug)?;
        registry::condition(&Invocation { name: named.name.clone(), with }).map_err(Halt::Bug)
    }

    /// Evaluates the conditions with fresh observations.
    pub(super) async fn judge(&self, list: &[Invocation]) -> Result<Verdicts, Halt> {
        let context = self.context();
        let conditions = Conditions(self.conditions(list)?);
        Ok(self.driver.observe(|observations| conditions.judge(&context, observations, None)).await.0)
    }
}

/// Conditions that must all hold.
#[derive(Default)]
pub(super) struct Conditions(pub(super) Vec<Box<dyn Condition>>);

impl Conditions {
    /// Does not stop at the first failure, so that all queries are requested in the same round.
    pub(super) fn judge(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        earlier: Option<&Observations>,
    ) -> Verdicts {
        let verdicts: Vec<_> =
            self.0.iter().map(|condition| condition.evaluate(context, observations, earlier)).collect();
        verdicts.into_iter().map(|verdict| verdict.map_err(Objection::from)).collect()
    }
}
