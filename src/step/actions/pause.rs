//! The action `pause`. The engine stops the run at this step, so the action itself makes no call.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::model::Model;
use crate::op::Observations;
use crate::step::effects::OpaqueEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, not_yet};

/// Shows an instruction and waits until a person has followed it. Holds stay in effect. `--yes` does not answer it:
/// without a terminal, the run stops, and `resume --acknowledge` continues it. The step's `guard` must hold before and
/// after the pause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pause {
    /// What the person must do, such as `Replace the data disk of etcd-2.`
    pub instruction: String,
}

pub const KIND: ActionKind = ActionKind::new::<Pause>("pause").with_outputs(&[Output::SUMMARY]).shows_output();

impl Action for Pause {
    fn effects(&self) -> Effects {
        OpaqueEffect::ManualStep { instruction: self.instruction.trim().to_owned() }.into()
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("complete a manual step: {}", self.instruction.trim())
    }

    fn brief(&self) -> Brief {
        Brief::text("wait for a manual step")
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        if self.instruction.trim().is_empty() {
            return Err("the `instruction` of a `pause` is empty".to_owned());
        }
        Ok(())
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, _observations: &Observations) -> Probe {
        not_yet("not acknowledged yet")
    }
}
