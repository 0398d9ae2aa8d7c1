//! Regenerates the descriptions in a plan that was read from a file or a host, because they cannot be trusted.

use super::hooks::check_hook_call;
use super::quorum::{self, SimulatedCall, SimulationError};
use super::types::{Plan, PlannedStep};
use crate::cluster::model::Model;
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
        for (stored, step) in self.steps.iter().zip(&mut redescribed.steps) {
            self.redescribe_step(stored, step, &mut model).map_err(|reason| format!("{}: {reason}", stored.path))?;
        }
        for hook in &mut redescribed.hooks {
            if self.hooks.iter().filter(|other| other.path == hook.path).count() > 1 {
                return Err(format!("{}: several hooks have this path", hook.path));
            }

            hook.is_untrusted = true;
            for step in hook.all_steps_mut() {
                self.redescribe_hook_step(step).map_err(|reason| format!("{}: {reason}", step.path))?;
            }
        }
        Ok(redescribed.without_temporary_losses())
    }

    /// A hook bypasses the checks of the cluster, so an edited plan must not hide a change of etcd in one.
    fn redescribe_hook_step(&self, step: &mut PlannedStep) -> Result<(), String> {
        for call in &step.calls {
            check_hook_call(call, self.targets.for_call(call))?;
        }

        self.redescribe_step(&step.clone(), step, &mut self.baseline.model.clone())?;
        step.outage = None;
        step.model_before = None;
        step.model_after = None;
        Ok(())
    }

    /// Regenerates the descriptions in `step`, which is a copy of `stored`, and advances the model past it.
    fn redescribe_step(&self, stored: &PlannedStep, step: &mut PlannedStep, model: &mut Model) -> Result<(), String> {
        step.title = None;

        let mut actions = Vec::new();
        for call in &mut step.calls {
            let action = registry::build_action(&call.action)?;
            let context = self.context(stored, call);

            // The stored risk can only be raised, so that an edited plan cannot pass a change off as read-only.
            if action.skip_reason(&context).is_none() {
                step.risk = step.risk.max(action.risk());
            }
            call.describe = self.replace_member_ids(&action.describe(&context));
            call.loses = action.describe_loss(&context).map(|loses| self.replace_member_ids(&loses));
            call.takes_member_down = call.effects().takes_member_down();
            actions.push((action, context));
        }
        if step.risk == Risk::ReadOnly {
            return Ok(());
        }

        let calls: Vec<_> = actions
            .iter()
            .map(|(action, context)| SimulatedCall { action: action.as_ref(), context: *context })
            .collect();
        // The loss of the quorum is always allowed here, so that the operator is asked about it.
        let simulated = match quorum::simulate_step(model, &calls, stored.at_once, &[Allow::QuorumLoss]) {
            Ok(simulated) => simulated,
            Err(SimulationError::Effect(infeasible)) => return Err(infeasible.reason),
            Err(SimulationError::Outage(outage)) => return Err(outage.describe(&self.baseline.model)),
        };

        step.outage = simulated.outage;
        step.model_before = Some(model.clone());
        step.model_after = Some(simulated.after.clone());
        *model = simulated.after;
        Ok(())
    }
}
