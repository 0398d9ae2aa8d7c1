//! The action `repair.rearm`. It makes no call: the summary of its run, which the engine copies to the hosts, is the record.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::Observations;
use crate::step::effects::DependentEffect;
use crate::step::{Action, ActionKind, Effects, Probe, StepContext};

/// Lets `converge --repair` continue after the repairs that the runbook's parameter `runs` names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RepairRearm {}

pub const KIND: ActionKind = ActionKind::new::<RepairRearm>("repair.rearm");

impl Action for RepairRearm {
    fn effects(&self) -> Effects {
        DependentEffect::RearmsRepair.into()
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "re-arm automatic repair".to_owned()
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, _observations: &Observations) -> Probe {
        Ok(json!({}))
    }
}
