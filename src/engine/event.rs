//! The events of a run. They are stored in the journal as JSON lines, and are the only input of renderers.

mod stored_hint;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::hint::Hint;
pub use crate::cluster::runs::summary::{Operator, RunOutcome};
use crate::engine::plan::hooks::HookOutcome;
use crate::engine::plan::promises::{InitialState, UnmetPromise};
use crate::engine::plan::types::Plan;

/// The format of journals, named in their first line. Format 2 omits the commands of the inventory, and refers to secrets by their source.
/// Format 3 adds the records `baseline`, `verified` and `reverting`, format 4 adds `paused`, and format 5 adds hooks.
pub const FORMAT: u32 = 5;

/// The oldest format that can hold a run of this plan, so that a bastion with an earlier release can still resume it.
pub fn journal_schema(plan: &Plan) -> &'static str {
    if !plan.hooks.is_empty() {
        return "etcdops/journal/v5";
    }
    if plan.has_effect(|effects| effects.instruction().is_some()) { "etcdops/journal/v4" } else { "etcdops/journal/v3" }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// The sequence number in the journal. It starts at 1 and has no gaps.
    pub seq: u64,
    pub at: jiff::Timestamp,
    pub kind: EventKind,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// The first event, with the whole plan.
    Created {
        #[serde(default)]
        schema: String,
        plan: Box<Plan>,
        hash: String,
        operator: Operator,
    },
    /// The operator confirmed the plan with this hash, starting at step `from`.
    #[serde(rename = "consented")]
    Confirmed {
        hash: String,
        how: String,
        from: usize,
    },
    /// The markers on these hosts belong to this run.
    Locked {
        hosts: Vec<String>,
        unreachable: Vec<String>,
    },
    /// The state of the cluster that the promises of the plan refer to.
    Baseline {
        before: InitialState,
    },
    /// The cluster was compared with the promises after this step.
    Verified {
        step: String,
        /// A broken promise fails the run.
        enforced: bool,
        broken: Vec<UnmetPromise>,
        unverified: Vec<UnmetPromise>,
        /// The revision that later verifications require.
        revision: Option<u64>,
    },
    /// A finished call is about to be reverted, because it broke a promise. A resumed run makes it again.
    Reverting {
        step: String,
        host: String,
        text: String,
    },
    StepStarted {
        step: String,
    },
    /// Written to disk before the call is made. If no end follows, the outcome of the call is unknown.
    CallStarted {
        step: String,
        host: Option<String>,
        attempt: u32,
        before: Value,
    },
    CallEnded {
        step: String,
        host: Option<String>,
        end: CallEnd,
    },
    StepEnded {
        step: String,
        outcome: Outcome,
    },
    /// The calls of the hook's steps follow. `outcome` is what an `after_` hook is told.
    HookStarted {
        hook: String,
        outcome: Option<HookOutcome>,
    },
    HookEnded {
        hook: String,
        error: Option<String>,
    },
    /// The run has shown the instruction of a manual step. The end of that step's call is the acknowledgment.
    Paused {
        step: String,
        instruction: String,
    },
    /// Another process continues the run, maybe on another bastion.
    Resumed {
        operator: Operator,
        adopted_from: Option<String>,
    },
    /// A resume found that the effect of a finished call, such as a hold, was undone. The call is repeated.
    HoldLost {
        step: String,
        host: Option<String>,
        text: String,
    },
    Interrupted {
        how: String,
    },
    /// A message for the operator, such as a host that stays frozen or fenced.
    #[serde(rename = "said")]
    Message {
        text: String,
    },
    Ended {
        outcome: RunOutcome,
        text: String,
    },
    Abandoned {
        operator: Operator,
    },
    /// Shown, never journalled.
    Waiting {
        step: String,
        host: Option<String>,
        text: String,
    },
    /// Shown, never journalled.
    Progress {
        step: String,
        host: Option<String>,
        done: u64,
        total: Option<u64>,
    },
    /// Shown, never journalled: a line that a command printed.
    Output {
        step: String,
        host: Option<String>,
        line: String,
    },
}

impl EventKind {
    /// The warnings to show for this event. Broken promises that fail the run are reported with its error instead.
    pub fn warnings(&self) -> Vec<String> {
        match self {
            Self::Message { text } | Self::HoldLost { text, .. } | Self::Reverting { text, .. } => vec![text.clone()],
            Self::Verified { enforced, broken, unverified, .. } => {
                let broken = broken.iter().filter(|_| !enforced).map(|one| ("Broken promise", one));
                let all = broken.chain(unverified.iter().map(|one| ("Not verified", one)));
                all.map(|(label, one)| format!("{label}: {}. {}", one.promised, one.found)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Shown, but not recorded in the journal.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Waiting { .. } | Self::Progress { .. } | Self::Output { .. })
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallEnd {
    /// `already` is true if the desired state existed without a call.
    Done { output: Value, already: bool },
    Failed {
        why: String,
        #[serde(flatten, with = "stored_hint")]
        hint: Option<Hint>,
        /// The cause lies outside the call's host, so a recovery does not avoid that host.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        external: bool,
    },
    /// The call may or may not have taken effect.
    InDoubt { why: String },
}

impl CallEnd {
    pub fn failed(why: impl Into<String>, hint: Option<Hint>) -> Self {
        Self::Failed { why: why.into(), hint, external: false }
    }
}

/// The outcome of a step, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Done,
    Failed,
    InDoubt,
}

/// Shows events. A failure to do so never stops a run.
pub trait Renderer: Send {
    fn show(&mut self, event: &Event);
}
