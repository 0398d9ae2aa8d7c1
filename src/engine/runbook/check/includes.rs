//! Includes: there, given what they need, and never in a circle.

use serde_json::{Map, Value, json};

use super::Checker;
use super::parameters::schema_of;
use super::seen::VisibleNames;
use super::texts::Timing;
use crate::engine::runbook::catalogue::{Catalogue, CatalogueError};
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::place::child;
use crate::engine::runbook::types::{Keyed, Runbook};

impl<'a> Checker<'a> {
    /// `at` and `with_at`: the places of the name and of the parameters.
    pub(super) fn include(&mut self, name: &str, with: &Value, (at, with_at): (&str, &str), seen: &VisibleNames<'a>) {
        let included = match self.catalogue.load(name) {
            Ok(document) => &document.runbook,
            Err(CatalogueError::Unknown { near, .. }) => {
                let near = near.map(|near| format!("did you mean `{near}`?"));
                let hint = near.unwrap_or_else(|| "`etcdops runbooks list` shows them".to_owned());
                self.wrong_value(at, format!("runbook `{name}` not found"), hint);
                return;
            }
            Err(_) => {
                self.wrong_value(
                    at,
                    format!("runbook `{name}` is invalid"),
                    format!("`etcdops runbooks check {name}` shows why"),
                );
                return;
            }
        };
        if let Some(chain) = self.circle(name) {
            self.wrong_value(at, "includes form a cycle", chain);
            return;
        }
        self.given(with, included, with_at, seen);
    }

    /// An entry of `requires`: a condition, or a part that consists of conditions.
    pub(super) fn requirement(&mut self, keyed: &Keyed, pointer: &str, seen: &VisibleNames<'a>) {
        let Some((name, with)) = keyed.iter().next().filter(|(name, _)| is_part(name)) else {
            return self.condition(keyed, pointer, seen, Timing::Early);
        };
        let at = child(pointer, name);
        if self.catalogue.load(name).is_ok_and(|part| !part.runbook.steps.is_empty()) {
            self.wrong_key(&at, format!("`{name}` has steps"), format!("make it a step: `include: {name}`"));
        }
        self.include(name, with, (&at, &at), seen);
    }

    /// `with` against the parameters of the included runbook.
    fn given(&mut self, with: &Value, included: &Runbook, pointer: &str, seen: &VisibleNames<'a>) {
        let parameters = included.parameters.iter();
        let required = parameters.clone().filter(|(_, parameter)| parameter.default.is_none());
        let required: Vec<&String> = required.map(|(name, _)| name).collect();
        let properties = parameters.map(|(name, parameter)| (name.clone(), schema_of(parameter)));
        let properties: Map<String, Value> = properties.collect();
        let schema = json!({
            "type": "object",
            "properties": properties,
            "required": required,
            "additionalProperties": false,
        });
        self.with(with, &schema, pointer, seen, Timing::Early);
    }

    /// The chain of includes that leads back to its start, for people.
    fn circle(&self, first: &str) -> Option<String> {
        let own = &self.place.source.name;
        let here = self.catalogue.entries().find(|entry| entry.source.name == *own).map_or(own, |entry| &entry.name);
        let mut chain = vec![here.clone(), first.to_owned()];
        walk(self.catalogue, &mut chain).then(|| chain.join(" → "))
    }
}

/// Follows includes from the end of the chain; true if one of them is already in it.
fn walk(catalogue: &Catalogue, chain: &mut Vec<String>) -> bool {
    let Some(last) = chain.last().cloned() else {
        return false;
    };
    if chain[..chain.len() - 1].contains(&last) {
        return true;
    }
    let Ok(document) = catalogue.load(&last) else {
        return false;
    };
    for next in document.runbook.all_steps().into_iter().filter_map(|step| step.include.as_deref()) {
        chain.push(next.to_owned());
        if walk(catalogue, chain) {
            return true;
        }
        chain.pop();
    }
    false
}
