//! Replaces the local commands of a stored plan with those of the runbook files on this machine.

use super::hooks::PlannedHook;
use super::types::{Plan, PlannedCall};
use crate::engine::registry::build_action;
use crate::engine::runbook::Catalogue;
use crate::step::actions::local_run::is_local_run;
use crate::step::actions::local_run::stored::{StepSource, disable, merge_stored_values, read_source};
use crate::step::{Invocation, Risk};

/// A local command that will not run as it was planned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandChange {
    /// The path of its step.
    pub step: String,
    pub warning: String,
}

impl Plan {
    /// The steps that define the plan's local commands.
    pub fn list_local_sources(&self) -> Vec<StepSource> {
        let local_calls = self.calls().chain(self.hook_calls()).filter(|(_, call)| is_local_run(&call.action.name));
        local_calls.filter_map(|(_, call)| read_source(&call.action.with)).collect()
    }

    /// Enables the local commands of a plan that was read from a file or a journal. Each is taken from the catalogue,
    /// and only the computed values of its variables from the plan. A call whose step is missing stays disabled, and
    /// fails when the run reaches it.
    pub fn take_local_commands(&mut self, catalogue: &Catalogue) -> Vec<CommandChange> {
        let mut changes = Vec::new();
        let mut steps = self.steps.clone();
        let mut hooks = self.hooks.clone();

        let stored_steps = self.steps.iter().chain(self.hooks.iter().flat_map(PlannedHook::all_steps));
        let new_steps = steps.iter_mut().chain(hooks.iter_mut().flat_map(PlannedHook::all_steps_mut));
        for (stored, step) in stored_steps.zip(new_steps) {
            for call in step.calls.iter_mut().filter(|call| is_local_run(&call.action.name)) {
                let warning = replace_command(call, stored.risk, catalogue);
                if let Ok(action) = build_action(&call.action) {
                    call.describe = self.replace_member_ids(&action.describe(&self.context(stored, call)));
                }
                if let Some(warning) = warning {
                    changes.push(CommandChange { step: stored.path.clone(), warning });
                }
            }
        }

        self.steps = steps;
        self.hooks = hooks;
        changes
    }
}

/// Returns a warning if the call is disabled, or if its command differs from the stored one.
fn replace_command(call: &mut PlannedCall, planned_risk: Risk, catalogue: &Catalogue) -> Option<String> {
    let stored = call.action.clone();
    match rebuild_call(&stored, planned_risk, catalogue) {
        Ok((source, rebuilt)) => {
            call.action = rebuilt.into();
            if call.effects() == stored.effects() {
                return None;
            }
            let StepSource { runbook, step } = source;
            Some(format!(
                "step `{step}` of `{runbook}` has changed since the plan was made. Using the current command."
            ))
        }
        Err(reason) => {
            let mut disabled = Invocation::clone(&stored);
            disable(&mut disabled, &reason);
            call.action = disabled.into();
            Some(format!("a local command of this plan will fail: {reason}"))
        }
    }
}

fn rebuild_call(
    stored: &Invocation,
    planned_risk: Risk,
    catalogue: &Catalogue,
) -> Result<(StepSource, Invocation), String> {
    let source = read_source(&stored.with).ok_or("the plan does not name the runbook that defines the command")?;
    let local = catalogue.find_local_step(&source)?;
    let step = format!("step `{}` of `{}`", source.step, source.runbook);

    let with = merge_stored_values(local, &stored.with)
        .map_err(|variable| format!("{step} needs a value for `{variable}`, which the plan does not have"))?;
    let rebuilt = Invocation { name: stored.name.clone(), with };

    // Locks and the confirmation follow from the planned risk.
    if build_action(&rebuilt)?.risk() > planned_risk {
        return Err(format!("{step} has a higher `risk` than in the plan"));
    }
    Ok((source, rebuilt))
}
