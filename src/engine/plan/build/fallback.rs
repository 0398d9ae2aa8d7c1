//! The `fallback` of a parameter, which keeps a default that only saves time from causing a refusal.

use std::cell::Cell;
use std::collections::BTreeMap;

use serde_json::Value;

use crate::engine::plan::request::Refusal;
use crate::engine::runbook::types::Parameter;

/// The use of fallbacks in one attempt to build a plan.
pub(super) struct Fallbacks {
    /// The reason why the plan with the defaults was refused. Fallbacks apply only if it is set.
    refusal: Option<String>,
    has_seen_one: Cell<bool>,
}

impl Fallbacks {
    pub(super) fn unused() -> Self {
        Self { refusal: None, has_seen_one: Cell::new(false) }
    }

    pub(super) fn after(refusals: &[Refusal]) -> Self {
        let reason = refusals.first().map(|refusal| match &refusal.detail.check {
            Some(check) => check.found.clone(),
            None => refusal.reason.clone(),
        });
        Self { refusal: Some(reason.unwrap_or_default()), has_seen_one: Cell::new(false) }
    }

    /// Whether the plan or one of its includes has used a default that has a fallback.
    pub(super) fn could_apply(&self) -> bool {
        self.has_seen_one.get()
    }

    pub(super) fn note(&self) -> Option<String> {
        let reason = self.refusal.as_ref()?.lines().next().unwrap_or_default().trim_end_matches('.');
        Some(format!("A faster plan was refused: {reason}."))
    }

    /// The given values with their fallbacks, or `None` if they stay as they are. A runbook that passes the default on
    /// to an include has not chosen a value either.
    pub(super) fn apply(
        &self,
        declared: &BTreeMap<String, Parameter>,
        given: &BTreeMap<String, Value>,
    ) -> Option<BTreeMap<String, Value>> {
        let mut replaced = None;
        for (name, parameter) in declared {
            let Some(fallback) = &parameter.fallback else { continue };
            let is_chosen = given.get(name).is_some_and(|value| parameter.default.as_ref() != Some(value));
            if is_chosen {
                continue;
            }

            self.has_seen_one.set(true);
            if self.refusal.is_some() {
                replaced.get_or_insert_with(|| given.clone()).insert(name.clone(), Value::from(fallback.as_str()));
            }
        }
        replaced
    }
}
