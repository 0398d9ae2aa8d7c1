//! Plans the steps of a runbook between the two halves of its `briefing`.

use serde::Deserialize;
use serde_json::Value;

use super::Builder;
use crate::engine::plan::bind::Scope;
use crate::engine::plan::request::Refusal;
use crate::engine::runbook::types::Runbook;
use crate::step::briefing::Briefing;

impl<'a> Builder<'a> {
    /// `path` is that of the `include` step, and empty for the top-level runbook.
    pub(super) fn plan_runbook(&mut self, runbook: &Runbook, path: &str, scope: &mut Scope<'a>) {
        let briefings = read_briefings(runbook, scope).unwrap_or_else(|reason| {
            let at = if path.is_empty() { "briefing".to_owned() } else { format!("{path}: briefing") };
            self.refusals.push(Refusal::in_runbook(&at, reason));
            Vec::new()
        });

        for declaration in briefings.iter().flat_map(Briefing::list_opening_declarations) {
            self.add_to_summary(declaration);
        }
        self.plan_steps(&runbook.steps, path, &[], scope);
        for declaration in briefings.iter().flat_map(Briefing::list_closing_declarations) {
            self.add_to_summary(declaration);
        }
    }
}

/// A fact with `hosts` has one briefing for each host.
fn read_briefings(runbook: &Runbook, scope: &Scope<'_>) -> Result<Vec<Briefing>, String> {
    let Some(written) = &runbook.briefing else {
        return Ok(Vec::new());
    };
    let name = runbook.briefing_fact().unwrap_or_default();
    let (Some(fact), Some(output)) = (runbook.facts.get(name), scope.root("facts").and_then(|facts| facts.get(name)))
    else {
        return Err(format!("`{written}` is not a fact"));
    };

    let outputs = match output.get("all") {
        Some(Value::Array(all)) if fact.hosts.is_some() => all.as_slice(),
        _ => std::slice::from_ref(output),
    };
    let parse = |output: &Value| Briefing::deserialize(output).map_err(|error| format!("`{written}`: {error}"));
    outputs.iter().map(parse).collect()
}
