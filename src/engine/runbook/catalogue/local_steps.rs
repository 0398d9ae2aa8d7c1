//! Finds the `local.run` steps in the operator's files, which are the only source of commands for this machine.

use serde_json::Value;

use super::{Catalogue, CatalogueError};
use crate::engine::runbook::types::Step;
use crate::step::actions::local_run::is_local_run;
use crate::step::actions::local_run::stored::{StepSource, set_source};

impl Catalogue {
    /// The parameters of a `local.run` step as its file has them now. Reads no further file.
    ///
    /// # Errors
    /// Why the step cannot be used.
    pub fn find_local_step(&self, source: &StepSource) -> Result<&Value, String> {
        let StepSource { runbook, step } = source;
        let entry = self.entry(runbook).map_err(|_: CatalogueError| {
            format!("the runbook `{}` was not found on this machine", runbook.escape_debug())
        })?;
        // Only a valid step is known to have no expression in its command.
        if let Some(error) = self.first_error(entry) {
            return Err(format!("{} is invalid ({error})", entry.origin));
        }

        let steps = entry.document().map_or_default(|document| document.runbook.all_steps());
        let mut actions = steps.into_iter().filter(|known| known.id == *step).flat_map(|known| &known.action).flatten();
        match actions.find(|(name, _)| is_local_run(name)) {
            Some((_, with)) => Ok(with),
            None => Err(format!("step `{}` with a local command is missing in `{runbook}`", step.escape_debug())),
        }
    }
}

/// Records in each `local.run` step where it is defined.
pub(super) fn mark_local_steps(steps: &mut [Step], runbook: &str) {
    for step in steps {
        for (name, with) in step.action.iter_mut().flatten() {
            if is_local_run(name) {
                set_source(with, &StepSource { runbook: runbook.to_owned(), step: step.id.clone() });
            }
        }
        mark_local_steps(&mut step.steps, runbook);
    }
}
