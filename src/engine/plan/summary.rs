//! The operator's view of a plan: its phases, what it costs, and what remains to be done afterwards.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::types::Plan;

/// What a runbook declares for the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    pub phases: Vec<Phase>,
    /// Shown before the confirmation prompt.
    pub warnings: Vec<String>,
    /// The warnings that name requested work which is left out. Omitted if empty, like `diff`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The lines of `plan.diff`. Omitted if empty, so that plans without it keep their hash.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub diff: Vec<String>,
    /// The scripts of facts, which were run for the plan. Omitted if empty, like `diff`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fact_scripts: Vec<String>,
    /// Replaces the downtime that is derived from the quorum model.
    pub downtime: Option<String>,
    /// The writes that clients lose.
    pub data_loss: Option<String>,
    /// Why it is not known whether writes are lost, as a clause. Omitted if absent, like `diff`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown_loss: Option<String>,
    /// The hosts on which other units depend on an etcd that the plan stops or starts. Omitted if empty, like `diff`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dependents: Vec<HostDependents>,
    /// A user's runbook fails if it breaks a promise. Omitted if false, so that plans without it keep their hash.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub enforce: bool,
    /// The outcome of a successful run, in the past tense and without a period.
    pub result: Option<String>,
    pub next_steps: Vec<NextStep>,
}

impl Summary {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A host whose dependent units must run at the end, if its etcd does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostDependents {
    pub host: String,
    /// The units that are down while etcd is stopped.
    pub stopped: Vec<String>,
}

/// Consecutive steps that are shown as one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phase {
    /// In the plan: "Remove etcd-3".
    pub title: String,
    /// While it runs: "Removing etcd-3".
    pub running: String,
    /// Afterwards: "Removed etcd-3".
    pub done: String,
    /// Indexes into [`Plan::steps`].
    pub steps: Range<usize>,
}

/// Work that remains for the operator after a successful run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextStep {
    pub text: String,
    /// A command line that can be pasted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

impl Plan {
    /// The phases, which cover every step in order. If the runbook declares none, each step is a phase.
    pub fn phases(&self) -> Vec<Phase> {
        if !self.summary.phases.is_empty() {
            return self.summary.phases.clone();
        }

        let mut phases = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            let first_call = step.calls.first().map(|call| call.describe.as_str());
            let title = self.replace_member_ids(step.title.as_deref().or(first_call).unwrap_or_default());
            phases.push(Phase { running: title.clone(), done: title.clone(), title, steps: index..index + 1 });
        }
        phases
    }
}
