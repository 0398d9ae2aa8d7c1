//! Facts: the read-only actions whose output a runbook reads as `facts.NAME.FIELD`.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use super::{Action, Effects, NotDone, Probe, Risk, StepContext};
use crate::op::Observations;

/// A query that changes nothing. Its fields are its parameters.
pub trait Fact: Send + Sync {
    /// A struct. Its fields and their doc comments are what `runbooks check` accepts and `runbooks reference` prints.
    type Output: Serialize + JsonSchema;

    /// A fact changes nothing, but it may refer to a backup.
    fn declare_effects(&self) -> Effects {
        Effects::NONE
    }

    /// What it finds out, in one line. A plan shows this if the fact is used as a step.
    fn describe_query(&self, context: &StepContext<'_>) -> String;

    /// Makes all queries through `observations`, like [`Action::probe`].
    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Self::Output, NotDone>;
}

impl<T: Fact> Action for T {
    fn effects(&self) -> Effects {
        self.declare_effects()
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        self.describe_query(context)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        Ok(json!(self.evaluate(context, observations)?))
    }
}
