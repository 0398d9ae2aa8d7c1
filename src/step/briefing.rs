//! The outputs of a fact that a runbook's `briefing` adds to the summary of its plan.
//!
//! A fact with a typed output has a field `#[serde(flatten)] briefing: Briefing`, and lists the constants of the
//! fields that it fills among its outputs.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

use super::Output;
use super::actions::declarations::{Declaration, Diff, FollowUp, Impact, Outcome, Texts, Warn};

pub const DOWNTIME: Output =
    Output::text("downtime", "When clients cannot use the cluster, for `briefing`. Empty if the steps show it.");
pub const DATA_LOSS: Output = Output::text("data_loss", "The data that is lost, for `briefing`. Empty if none is.");
pub const DIFF: Output = Output::list("diff", "The lines of a diff, for `briefing`.");
pub const WARNINGS: Output = Output::list("warnings", "The warnings, for `briefing`.");
pub const INCOMPLETE: Output =
    Output::list("incomplete", "The warnings about requested work that is left out, for `briefing`.");
pub const RESULT: Output = Output::text("result", "The sentence after a successful run, for `briefing`.");
pub const NEXT_STEPS: Output =
    Output::list("next_steps", "The remaining work, for `briefing`. Each item has a `text` and a `command`.");

/// All outputs that `briefing` reads, in the order in which it applies them.
pub const OUTPUTS: &[Output] = &[DOWNTIME, DATA_LOSS, DIFF, WARNINGS, INCOMPLETE, RESULT, NEXT_STEPS];

/// What the operator reads before and after a run. Empty texts are not shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Briefing {
    pub downtime: String,
    pub data_loss: String,
    pub diff: Vec<String>,
    pub warnings: Vec<String>,
    /// Warnings that make the run exit with 10, like those of `plan.warn` with `incomplete`.
    pub incomplete: Vec<String>,
    /// In the past tense, and without a period.
    pub result: String,
    pub next_steps: Vec<NextStep>,
}

/// Work that is left to the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        assert_eq!(fields, OUTPUTS.iter().map(|output| output.name).collect::<Vec<_>>());
    }
}
