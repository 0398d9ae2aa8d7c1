//! Checks that included runbooks exist, receive valid parameters, and form no cycle.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::Checker;
use super::parameters::parameter_schema;
use super::resolve::VisibleNames;
use super::templates::Timing;
use crate::base::humanize::format_thousands;
use crate::engine::runbook::catalogue::{Catalogue, CatalogueError};
use crate::engine::runbook::document::child_pointer;
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::types::{MAX_STEPS, Runbook, SingleKeyMap};

impl<'a> Checker<'a> {
    /// `at` and `with_at` are the JSON pointers of the name and the parameters.
    pub(super) fn check_include(
        &mut self,
        name: &str,
        with: &Value,
        at: &str,
        with_at: &str,
        scope: &VisibleNames<'a>,
    ) {
        let included = match self.catalogue.load(name) {
            Ok(document) => &document.runbook,
            Err(CatalogueError::Unknown { suggestion, .. }) => {
                let near = suggestion.map(|near| format!("did you mean `{near}`?"));
                let hint = near.unwrap_or_else(|| "`etcdops runbooks list` shows them".to_owned());
                self.report_value_error(at, format!("runbook `{name}` not found"), hint);
                return;
            }
            Err(_) => {
                self.report_value_error(
                    at,
                    format!("runbook `{name}` is invalid"),
                    format!("`etcdops runbooks check {name}` shows why"),
                );
                return;
            }
        };

        if let Ok(entry) = self.catalogue.entry(name) {
            scope.record_include(entry, with, at, with_at);
        }

        let before = self.included.total;
        match self.count_included_steps(name) {
            Ok(steps) => self.included.total = before.saturating_add(steps),
            Err(chain) => return self.report_value_error(at, "includes form a cycle", chain),
        }
        if before <= MAX_STEPS && self.included.total > MAX_STEPS {
            let message = format!("the includes expand to more than {} steps", format_thousands(MAX_STEPS as u64));
            self.report_value_error(at, message, "split the work into several runbooks");
        }

        self.check_include_arguments(with, included, with_at, scope);
    }

    /// An entry of `requires`: a condition, or a part that consists of conditions.
    pub(super) fn check_requirement(&mut self, keyed: &SingleKeyMap, pointer: &str, scope: &VisibleNames<'a>) {
        let Some((name, with)) = keyed.iter().next().filter(|(name, _)| is_part(name)) else {
            return self.check_condition(keyed, pointer, scope, Timing::PlanTime);
        };
        let at = child_pointer(pointer, name);
        if let Ok(part) = self.catalogue.load(name) {
            let hint = format!("make it a step: `include: {name}`");
            if !part.runbook.steps.is_empty() {
                self.report_key_error(&at, format!("`{name}` has steps"), hint);
            } else if part.runbook.briefing.is_some() {
                self.report_key_error(&at, format!("`{name}` has a briefing"), hint);
            }
        }
        self.check_include(name, with, &at, &at, scope);
    }

    /// Validates `with` against the parameters of the included runbook.
    fn check_include_arguments(&mut self, with: &Value, included: &Runbook, pointer: &str, scope: &VisibleNames<'a>) {
        let parameters = included.parameters.iter();
        let required = parameters.clone().filter(|(_, parameter)| parameter.default.is_none());
        let required: Vec<&String> = required.map(|(name, _)| name).collect();
        let properties = parameters.map(|(name, parameter)| (name.clone(), parameter_schema(parameter)));
        let properties: Map<String, Value> = properties.collect();
        let schema = json!({
            "type": "object",
            "properties": properties,
            "required": required,
            "additionalProperties": false,
        });
        self.check_arguments(with, &schema, pointer, scope, Timing::PlanTime);
    }

    /// Counts the steps that an include adds. The error is the chain of includes that leads back to its start.
    fn count_included_steps(&mut self, first: &str) -> Result<usize, String> {
        let own = &self.file.source.name;
        let here = self.catalogue.entries().find(|entry| entry.source.name == *own).map_or(own, |entry| &entry.name);
        let mut chain = vec![here.clone()];
        count_steps(self.catalogue, first, &mut chain, &mut self.included.sizes).ok_or_else(|| chain.join(" → "))
    }
}

/// The steps that the includes of a runbook add.
#[derive(Default)]
pub(super) struct IncludeStats {
    total: usize,
    /// The number of steps in each runbook, counting its includes.
    sizes: BTreeMap<String, usize>,
    /// The first error of each `include` step, by its ID.
    pub(super) errors: BTreeMap<String, String>,
}

/// Returns `None` on a cycle, and leaves the cycle in `chain`.
fn count_steps(
    catalogue: &Catalogue,
    name: &str,
    chain: &mut Vec<String>,
    sizes: &mut BTreeMap<String, usize>,
) -> Option<usize> {
    if let Some(known) = sizes.get(name) {
        return Some(*known);
    }
    let is_cycle = chain.iter().any(|outer| outer == name);
    chain.push(name.to_owned());
    if is_cycle {
        return None;
    }
    let steps = catalogue.load(name).map_or_default(|document| document.runbook.all_steps());
    let mut size = steps.len();
    for next in steps.iter().filter_map(|step| step.include.as_deref()) {
        size = size.saturating_add(count_steps(catalogue, next, chain, sizes)?);
    }
    chain.pop();
    sizes.insert(name.to_owned(), size);
    Some(size)
}
