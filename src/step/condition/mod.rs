//! Conditions, which are checked before a run, right before a change, or during a wait.

pub mod kind;
pub(crate) mod progress;

use crate::base::hint::Hint;
use crate::cluster::model::Model;
use crate::op::{CallError, Observations};
use crate::step::StepContext;

pub use kind::{ConditionKind, HostParameter};
pub use progress::WaitProgress;

/// The result of evaluating a condition. `Ok` describes the observed state.
pub type Verdict = Result<String, Unmet>;

/// Why a condition does not hold.
#[derive(Clone, Debug, PartialEq)]
pub enum Unmet {
    /// The condition is false. `detail` describes the observed state.
    Failed { detail: String, hint: Option<Hint> },
    /// The condition could not be evaluated, for this reason.
    Unknown(String),
}

impl From<String> for Unmet {
    fn from(reason: String) -> Self {
        Self::Unknown(reason)
    }
}

impl From<&CallError> for Unmet {
    fn from(error: &CallError) -> Self {
        Self::Unknown(error.to_string())
    }
}

pub(crate) fn refuse(detail: impl Into<String>, hint: impl Into<Hint>) -> Verdict {
    Err(Unmet::Failed { detail: detail.into(), hint: Some(hint.into()) })
}

pub(crate) fn refuse_without_hint(detail: impl Into<String>) -> Verdict {
    Err(Unmet::Failed { detail: detail.into(), hint: None })
}

/// The named hosts, or the step's own.
pub(crate) fn hosts_or_default<'a>(named: &'a [String], context: &'a StepContext<'_>) -> Vec<&'a str> {
    if named.is_empty() {
        return vec![context.host_name()];
    }
    named.iter().map(String::as_str).collect()
}

/// Returns the labels whose flag is true.
pub(crate) fn enabled_labels<'w>(parameters: &[(bool, &'w str)]) -> Vec<&'w str> {
    parameters.iter().filter(|(is_set, _)| *is_set).map(|(_, label)| *label).collect()
}

pub trait Condition: Send + Sync {
    /// The description in the plan, such as `etcd-2 is healthy and has caught up`.
    fn describe(&self, context: &StepContext<'_>) -> String;
    /// Evaluates the condition, making all queries through `observations`. During a wait, `earlier` is the previous
    /// poll.
    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        earlier: Option<&Observations>,
    ) -> Verdict;
    /// The command of the runbook's author that it runs.
    fn script(&self) -> Option<String> {
        None
    }
    /// What the plan warns of although the condition holds.
    fn warning(&self, _context: &StepContext<'_>, _observations: &Observations) -> Option<String> {
        None
    }
    /// Whether its failure is the reason for the plan's other refusals, which are then left out.
    fn causes_other_refusals(&self, _context: &StepContext<'_>, _observations: &Observations) -> bool {
        false
    }
    /// The number of consecutive polls that must hold during a wait.
    fn required_polls(&self) -> u32 {
        1
    }
    /// Reports the progress of a wait. Queries made through `watched` are refreshed less often than each poll. With
    /// `None`, only the step's timeout applies.
    fn progress(
        &self,
        _context: &StepContext<'_>,
        _observations: &Observations,
        _watched: &Observations,
    ) -> Option<WaitProgress> {
        None
    }
    /// The hosts on which etcd must run for the condition to hold. A wait ends when one of them fails.
    fn awaited_hosts(&self, _context: &StepContext<'_>, _model: &Model) -> Vec<String> {
        Vec::new()
    }
    /// Evaluates the condition against the plan's model. Returns `None` if it needs observations.
    fn evaluate_on_model(&self, _context: &StepContext<'_>, _model: &Model) -> Option<Verdict> {
        None
    }
    /// A host whose peer URL is required but unknown. The plan then reports only this cause.
    fn missing_peer_url(&self, _context: &StepContext<'_>) -> Option<String> {
        None
    }
    /// Whether `--accept` may override this particular failure of an overridable condition. The observations are empty
    /// before the first query.
    fn can_override(&self, _context: &StepContext<'_>, _observations: &Observations) -> bool {
        true
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{Condition, Observations, StepContext, Verdict};
    use crate::op::{Observation, Query};
    use crate::step::membership::tests::mock_observations;

    /// Evaluates a condition against canned responses, given in query order.
    pub(crate) trait ConditionTestExt: Condition {
        fn queries(&self, context: &StepContext<'_>) -> Vec<Query> {
            Observations::required_queries(|observations| self.evaluate(context, observations, None))
        }

        fn evaluate_with(&self, context: &StepContext<'_>, responses: &[Observation]) -> Verdict {
            self.evaluate(context, &mock_observations(self.queries(context), responses), None)
        }
    }

    impl<C: Condition> ConditionTestExt for C {}
}
