//! The action `v2.copy`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::briefing::format_keys;
use super::calls::{build_call, is_temporary, probe_member, suggest_new_run};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::Symptom;
use crate::op::v2::{V2Mark, V2Task};
use crate::op::{Call, CallError, Observations, Reply};
use crate::step::effects::DataEffect;
use crate::step::{Action, ActionKind, Effects, Output, Probe, SUMMARY_KEY, StepContext};

/// Copies v2 keys to the same v3 names and compares them. It never overwrites a key, and fails if a v2 client has written
/// since `v2.compare`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Copy {
    /// The host from `v2.compare`.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// The state from `v2.compare`.
    pub mark: V2Mark,
    /// Copy only the keys with this prefix.
    #[serde(default)]
    pub prefix: Option<String>,
    /// Succeed even if some keys cannot be copied.
    #[serde(default)]
    pub partial: bool,
}

pub const KIND: ActionKind = ActionKind::new::<V2Copy>("v2.copy").shows_output().with_outputs(&[
    Output::number("equal", "The number of keys that have an equal v3 copy."),
    Output::number("skipped", "The number of keys that could not be copied."),
    Output::SUMMARY,
]);

impl Action for V2Copy {
    fn effects(&self) -> Effects {
        DataEffect::CopiesV2Keys.into()
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let selection = self.prefix.as_ref().map(|prefix| format!(" with the prefix {prefix}"));
        format!("copy the v2 keys{} to v3", selection.unwrap_or_default())
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        probe_member(&self.host, observations)
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn needs_only_quorum(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        is_temporary(error)
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let task = V2Task::Copy { planned: self.mark.clone(), partial: self.partial };
        build_call(context, observations, &self.host, self.prefix.clone().unwrap_or_default(), task)
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        let Reply::V2(report) = reply else { return None };
        let skipped = report.describe_skipped().map_or_default(|skipped| format!(", {skipped}"));
        Some(json!({
            "equal": report.equal,
            "skipped": report.missing.count + report.conflicts.count,
            SUMMARY_KEY: format!("{} verified{skipped}", format_keys(report.equal)),
        }))
    }

    fn describe_leftovers(
        &self,
        context: &StepContext<'_>,
        error: &CallError,
        _observations: &Observations,
    ) -> Option<Hint> {
        if error.symptom == Some(Symptom::KeysNotCopied) {
            return Some(Hint::text("all other keys are copied. To continue without these, abandon the run"));
        }
        let prefix = self.prefix.iter().flat_map(|prefix| ["--prefix", prefix]);
        suggest_new_run(context, error, etcdops("migrate-v2").args(prefix).args(self.partial.then_some("--partial")))
    }
}
