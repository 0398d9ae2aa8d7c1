//! The actions `plan.warn`, `plan.diff`, `plan.impact`, `plan.result` and `plan.next_step`. They add text to the
//! summary of a plan and never become steps.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::op::Observations;
use crate::step::kind::parse_parameters;
use crate::step::{Action, ActionKind, Effects, Invocation, Probe, Risk, StepContext};

/// Adds a warning to the plan, before the confirmation prompt.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Warn {
    /// The warning, or a list of warnings. Empty texts are dropped.
    pub text: Texts,
    /// The warning names requested work that is left out. The run then ends with it, and exits with 10. This is ignored
    /// in an included runbook.
    #[serde(default)]
    pub incomplete: bool,
}

pub const WARN: ActionKind = ActionKind::new::<Warn>("plan.warn");

/// One text or several.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Texts {
    One(String),
    Many(Vec<String>),
}

impl Texts {
    pub fn into_vec(self) -> Vec<String> {
        match self {
            Self::One(text) => vec![text],
            Self::Many(texts) => texts,
        }
    }
}

/// Shows a diff in the plan, before the confirmation prompt.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Diff {
    /// The lines. Removed ones start with `-`, added ones with `+`, and all others are headings.
    pub lines: Vec<String>,
}

pub const DIFF: ActionKind = ActionKind::new::<Diff>("plan.diff");

/// Fills in the Downtime and Data loss rows of the plan.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Impact {
    /// When clients cannot use the cluster. By default this is derived from the steps.
    #[serde(default)]
    pub downtime: String,
    /// The client writes that are lost. If this is not empty, the operator must type the cluster name to proceed.
    #[serde(default)]
    pub data_loss: String,
    /// Stop the run and exit with 1 if it breaks a promise of the plan. By default, your own runbooks only get a warning.
    #[serde(default)]
    pub enforce: bool,
}

pub const IMPACT: ActionKind = ActionKind::new::<Impact>("plan.impact");

/// Sets the sentence that is printed after a successful run. It is ignored in an included runbook.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Outcome {
    /// The result, in the past tense and without a period.
    pub text: String,
}

pub const RESULT: ActionKind = ActionKind::new::<Outcome>("plan.result");

/// Adds an item to the list of next steps that is printed after a successful run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FollowUp {
    /// What the operator still has to do. The item is dropped if this is empty.
    pub text: String,
    /// A command line that does it.
    #[serde(default)]
    pub command: String,
}

pub const NEXT_STEP: ActionKind = ActionKind::new::<FollowUp>("plan.next_step");

/// One of these actions, with its parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declaration {
    Warn(Warn),
    Diff(Diff),
    Impact(Impact),
    Result(Outcome),
    NextStep(FollowUp),
}

/// Whether the action with this name only adds to the summary.
pub fn is_declaration(name: &str) -> bool {
    [WARN.name, DIFF.name, IMPACT.name, RESULT.name, NEXT_STEP.name].contains(&name)
}

impl Declaration {
    /// Reads the parameters. An expression without a value counts as an empty text.
    ///
    /// # Errors
    /// The parameters are invalid, or this is another action.
    pub fn parse(named: &Invocation) -> Result<Self, String> {
        let with = &nulls_as_empty(&named.with);
        let read = match named.name.as_str() {
            name if name == WARN.name => parse_parameters(with).map(Self::Warn),
            name if name == DIFF.name => parse_parameters(with).map(Self::Diff),
            name if name == IMPACT.name => parse_parameters(with).map(Self::Impact),
            name if name == RESULT.name => parse_parameters(with).map(Self::Result),
            name if name == NEXT_STEP.name => parse_parameters(with).map(Self::NextStep),
            _ => Err("not a `plan.*` action".to_owned()),
        };
        read.map_err(|reason| format!("{}: {reason}", named.name))
    }
}

fn nulls_as_empty(value: &Value) -> Value {
    match value {
        Value::Null => json!(""),
        Value::Array(items) => items.iter().map(nulls_as_empty).collect(),
        Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), nulls_as_empty(field))).collect(),
        other => other.clone(),
    }
}

macro_rules! declares {
    ($($kind:ty),*) => {$(
        impl Action for $kind {
            fn effects(&self) -> Effects {
                Effects::NONE
            }

            fn risk(&self) -> Risk {
                Risk::ReadOnly
            }

            fn describe(&self, _context: &StepContext<'_>) -> String {
                "add text to the plan".to_owned()
            }

            fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, _observations: &Observations) -> Probe {
                Ok(json!({}))
            }
        }
    )*};
}

declares!(Warn, Diff, Impact, Outcome, FollowUp);
