//! Regenerates the descriptions in a plan that was read from a file or a host, because they cannot be trusted.

use super::quorum::{self, SimulationError};
use super::types::Plan;
use crate::engine::registry;
use crate::engine::runbook::types::Allow;
use crate::step::Risk;

impl Plan {
    /// Derives everything that the operator confirms from the plan's calls, because a plan file or a host's journal can
    /// contain any text.
    ///
    /// Step titles, phases and the declared downtime are removed, because they could hide what the steps do. Warnings
    /// and declared data loss stay, because they can only add caution.
    ///
    /// # Errors
    /// Fails if an action is unknown or cannot be applied to the model.
    pub fn regenerate_descriptions(&self) -> Result<Self, String> {
        let mut redescribed = self.clone();
        redescribed.summary.phases.clear();
        redescribed.summary.downtime = None;
        let mut model = self.baseline.model.clone();
        for (step, new) in self.steps.iter().zip(&mut redescribed.steps) {
            let mut actions = Vec::new();
            for (call, new_call) in step.calls.iter().zip(&mut new.calls) {
                let action =
                    registry::build_action(&call.action).map_err(|reason| format!("{}: {reason}", step.path))?;
                let context = self.context(step, call);
                let is_idle = action.skip_reason(&context).is_some();
                new.risk = new.risk.max(if is_idle { Risk::ReadOnly } else { action.risk() });
                new_call.describe = self.replace_member_ids(&action.describe(&context));
                new_call.loses = action.describe_loss(&context).map(|loses| self.replace_member_ids(&loses));
                new_call.takes_member_down = call.effects().takes_member_down();
                actions.push((action, context));
            }
            new.title = None;
            if new.risk == Risk::ReadOnly {
                continue;
            }
            let calls: Vec<_> = actions.iter().map(|(action, context)| (action.as_ref(), *context)).collect();
            // The loss of the quorum is always allowed here, so that the operator is asked about it.
            let simulated = match quorum::simulate_step(&model, &calls, step.at_once, &[Allow::QuorumLoss]) {
                Ok(simulated) => simulated,
                Err(SimulationError::Effect(reason)) => return Err(format!("{}: {reason}", step.path)),
                Err(SimulationError::Outage(outage)) => {
                    return Err(format!("{}: {}", step.path, outage.describe(&self.baseline.model)));
                }
            };
            new.outage = simulated.outage;
            new.model_before = Some(model);
            new.model_after = Some(simulated.after.clone());
            model = simulated.after;
        }
        Ok(redescribed.without_temporary_losses())
    }
}
