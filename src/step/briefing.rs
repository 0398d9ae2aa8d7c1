//! The outputs of a fact that a runbook's `briefing` adds to the summary of its plan.
//!
//! The output struct of such a fact has a field `#[serde(flatten)] briefing: Briefing`.

use std::fmt::Display;
use std::sync::LazyLock;

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Output;
use super::actions::declarations::{Declaration, Diff, FollowUp, Impact, Outcome, Texts, Warn};
use super::output::build_output_schema;

/// What the operator reads before and after a run. Empty texts are not shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Briefing {
    /// When clients cannot use the cluster, for `briefing`. Empty if the steps show it.
    pub downtime: String,
    /// The data that is lost, for `briefing`. Empty if none is.
    pub data_loss: String,
    /// The lines of a diff, for `briefing`.
    pub diff: Vec<String>,
    /// The warnings, for `briefing`.
    pub warnings: Vec<String>,
    /// The warnings about requested work that is left out, for `briefing`. They make the run exit with 10.
    pub incomplete: Vec<String>,
    /// The sentence after a successful run, for `briefing`. It is in the past tense, and has no period.
    pub result: String,
    /// The remaining work, for `briefing`. Each item has a `text` and a `command`.
    pub next_steps: Vec<NextStep>,
}

/// Work that is left to the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NextStep {
    pub text: String,
    /// Empty if there is no command for it.
    #[serde(default)]
    pub command: String,
}

impl NextStep {
    pub fn new(text: impl Into<String>, command: impl Display) -> Self {
        Self { text: text.into(), command: command.to_string() }
    }
}

impl Briefing {
    /// The outputs that a runbook's `briefing` reads, in the order in which it applies them.
    pub fn list_outputs() -> Vec<Output> {
        static SCHEMA: LazyLock<Schema> = LazyLock::new(build_output_schema::<Briefing>);

        let fields = SCHEMA.get("properties").and_then(Value::as_object);
        fields.into_iter().flatten().map(|(name, field)| Output::from_schema(name, field)).collect()
    }

    pub fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }

    pub fn add_next_step(&mut self, text: impl Into<String>, command: impl Display) {
        self.next_steps.push(NextStep::new(text, command));
    }

    /// The declarations that precede the first step of the runbook.
    pub fn list_opening_declarations(&self) -> Vec<Declaration> {
        let impact = Impact { downtime: self.downtime.clone(), data_loss: self.data_loss.clone(), enforce: false };
        vec![
            Declaration::Impact(impact),
            Declaration::Diff(Diff { lines: self.diff.clone() }),
            Declaration::Warn(Warn { text: Texts::Many(self.warnings.clone()), incomplete: false }),
            Declaration::Warn(Warn { text: Texts::Many(self.incomplete.clone()), incomplete: true }),
        ]
    }

    /// The declarations that follow the last step of the runbook.
    pub fn list_closing_declarations(&self) -> Vec<Declaration> {
        let mut declarations = vec![Declaration::Result(Outcome { text: self.result.clone() })];
        for NextStep { text, command } in self.next_steps.clone() {
            declarations.push(Declaration::NextStep(FollowUp { text, command }));
        }
        declarations
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_field_has_an_output() {
        let serialized = json!(Briefing::default());
        let fields: Vec<&str> = serialized.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(fields, Briefing::list_outputs().iter().map(|output| output.name).collect::<Vec<_>>());
    }
}
