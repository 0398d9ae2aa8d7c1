//! The action `v2.drop`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::calls::{build_call, is_temporary, probe_member, suggest_new_run};
use super::gate::list_other_members;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::Symptom;
use crate::op::v2::{V2Mark, V2Task};
use crate::op::{Call, CallError, Observations, Reply};
use crate::step::effects::DataEffect;
use crate::step::{Action, ActionKind, Effects, Probe, Risk, StepContext, start_over_hint};

/// Deletes all v2 keys, users and roles, and verifies that on every member. It fails if a v2 client has written since `v2.compare`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Drop {
    /// The host from `v2.compare`.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// The state from `v2.compare`.
    pub mark: V2Mark,
}

pub const KIND: ActionKind = ActionKind::new::<V2Drop>("v2.drop");

impl Action for V2Drop {
    fn effects(&self) -> Effects {
        DataEffect::DropsV2Keys.into()
    }

    fn risk(&self) -> Risk {
        Risk::Destroy
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "delete the v2 keys, users and roles".to_owned()
    }

    fn describe_loss(&self, _context: &StepContext<'_>) -> Option<String> {
        Some("all v2 keys, users and roles".to_owned())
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
        let others = list_other_members(observations.cluster().ok()?, &self.host);
        let task = V2Task::Drop { planned: self.mark.clone(), others };
        build_call(context, observations, &self.host, String::new(), task)
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        matches!(reply, Reply::V2(_)).then(|| json!({}))
    }

    fn describe_leftovers(
        &self,
        context: &StepContext<'_>,
        error: &CallError,
        _observations: &Observations,
    ) -> Option<Hint> {
        let command = etcdops("migrate-v2").arg("--drop");
        if error.symptom == Some(Symptom::V2DataRemains) {
            return Some(start_over_hint(context.run).then(command));
        }
        suggest_new_run(context, error, command)
    }
}
