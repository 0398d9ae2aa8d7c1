//! Keeps a user's override of a built-in runbook from disabling the runbooks and commands that depend on it.
//!
//! An include that cannot use the override is redirected to the built-in runbook when the catalogue is opened, so the
//! checker and the planner see the same runbooks.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Catalogue, CatalogueEntry};
use crate::base::sort::CollectMap;
use crate::engine::runbook::check::{check_includes, check_runbook};
use crate::engine::runbook::types::{ParameterType, Runbook, Step};

/// The name under which an overridden runbook stays available. No file in the user's directory can have it.
pub(super) fn fallback_name(name: &str) -> String {
    format!("built-in/{name}")
}

impl Catalogue {
    /// Returns `name`, or the name of its fallback if the override is invalid or does not accept these parameters.
    pub fn select_for_command(&mut self, name: &str, given: &BTreeMap<String, Value>) -> String {
        let Some(entry) = self.entries.get(name).filter(|entry| entry.is_override) else { return name.to_owned() };
        let mismatch = || find_mismatch(&entry.document().ok()?.runbook, given);
        let Some(reason) = self.first_error(entry).or_else(mismatch) else { return name.to_owned() };
        self.override_errors.insert(fallback_name(name), reason);
        fallback_name(name)
    }

    /// The warning for a plan that has loaded this name, if it is an override or a fallback.
    pub fn describe_use(&self, name: &str) -> Option<String> {
        let Some(built_in) = self.fallbacks.get(name) else {
            return self.entries.get(name)?.override_note().map(|note| format!("{note}."));
        };
        let file = &self.entries.get(&built_in.name)?.origin;
        let reason = self.override_errors.get(name)?;
        Some(format!("The built-in runbook `{}` is used instead of {file} ({reason}).", built_in.name))
    }

    /// Says where this override is not used, and why.
    pub fn describe_ignored_override(&self, entry: &CatalogueEntry) -> Option<String> {
        let fallback = fallback_name(&entry.name);
        let includes_it = |caller: &&CatalogueEntry| list_includes(caller).any(|name| name == fallback);
        let callers = self.entries.values().chain(self.parts.values()).filter(includes_it);
        let callers: Vec<&str> = callers.map(|caller| caller.name.as_str()).collect();
        let reason = self.override_errors.get(&fallback).filter(|_| !callers.is_empty())?;
        Some(format!("{} is ignored by {} ({reason})", entry.origin, callers.join(", ")))
    }

    /// The first reason why a runbook is invalid.
    pub fn first_error(&self, entry: &CatalogueEntry) -> Option<String> {
        let errors = entry.document().map_or_else(Clone::clone, |document| check_runbook(document, self));
        errors.first().map(|error| format!("line {}: {}", error.line, error.message))
    }

    pub(super) fn resolve_overrides(&mut self) {
        if self.fallbacks.is_empty() {
            return;
        }
        let all = self.entries.iter().chain(&self.parts).chain(&self.fallbacks);
        let mut callers: Vec<(bool, String)> = all.map(|(name, entry)| (!entry.is_override, name.clone())).collect();
        // Resolve overrides first. Otherwise an override that includes its own name would look like a cycle to its
        // callers.
        callers.sort();
        for (_, caller) in callers {
            self.redirect_incompatible(&caller);
        }
        self.redirect_invalid();
    }

    /// Redirects the includes of `caller` that are invalid with an override, and valid with the built-in runbook.
    pub(super) fn redirect_incompatible(&mut self, caller: &str) {
        let overridden: Vec<String> = self.fallbacks.values().map(|entry| entry.name.clone()).collect();
        let is_overridden = |name: &str| overridden.iter().any(|known| known == name);
        let entry = self.entry(caller).ok().filter(|entry| list_includes(entry).any(is_overridden));
        let Some(Ok(document)) = entry.map(CatalogueEntry::document) else { return };
        let mut errors = check_includes(document, self);
        let mut trial = document.clone();
        redirect_includes(&mut trial.runbook.steps, &mut |id, name| errors.contains_key(id) && is_overridden(name));
        let remaining = check_includes(&trial, self);
        errors.retain(|id, _| !remaining.contains_key(id));

        let all = [&mut self.entries, &mut self.parts, &mut self.fallbacks];
        let entry = all.into_iter().find_map(|entries| entries.get_mut(caller));
        let Some(document) = entry.and_then(CatalogueEntry::document_mut) else { return };
        redirect_includes(&mut document.runbook.steps, &mut |id, name| {
            let Some(error) = errors.remove(id).filter(|_| is_overridden(name)) else { return false };
            self.override_errors.entry(fallback_name(name)).or_insert(error);
            true
        });
    }

    /// Redirects every include of an override that is invalid in itself.
    pub(super) fn redirect_invalid(&mut self) {
        let overrides = self.entries.values().filter(|entry| entry.is_override);
        let invalid: BTreeMap<String, String> =
            overrides.filter_map(|entry| Some((fallback_name(&entry.name), self.first_error(entry)?))).collect_map();
        let all = self.entries.values_mut().chain(self.parts.values_mut()).chain(self.fallbacks.values_mut());
        for document in all.filter_map(CatalogueEntry::document_mut) {
            redirect_includes(&mut document.runbook.steps, &mut |_, name| invalid.contains_key(&fallback_name(name)));
        }
        self.override_errors.extend(invalid);
    }
}

fn list_includes(entry: &CatalogueEntry) -> impl Iterator<Item = &str> {
    entry
        .document()
        .into_iter()
        .flat_map(|document| document.runbook.all_steps())
        .filter_map(|step| step.include.as_deref())
}

/// Points each include to its fallback if `select` accepts the ID of its step and the included name.
fn redirect_includes(steps: &mut [Step], select: &mut dyn FnMut(&str, &str) -> bool) {
    for step in steps {
        if let Some(name) = &mut step.include
            && select(&step.id, name)
        {
            *name = fallback_name(name);
        }
        redirect_includes(&mut step.steps, select);
    }
}

fn find_mismatch(runbook: &Runbook, given: &BTreeMap<String, Value>) -> Option<String> {
    if let Some(name) = given.keys().find(|name| !runbook.parameters.contains_key(*name)) {
        return Some(format!("unknown parameter `{name}`"));
    }
    // The operator is prompted for a secret.
    let mut required =
        runbook.parameters.iter().filter(|(_, one)| one.default.is_none() && one.kind != ParameterType::Secret);
    required.find(|(name, _)| !given.contains_key(*name)).map(|(name, _)| format!("missing parameter `{name}`"))
}
