//! Checks what a runbook must observe to serve as a hook.

use std::collections::BTreeSet;

use serde_json::json;

use super::check_runbook;
use crate::base::sort::StableSort;
use crate::base::yaml::Diagnostic;
use crate::cluster::hooks::HookPoint;
use crate::engine::registry::{build_unbound_action, is_meant_for_hooks};
use crate::engine::runbook::catalogue::Catalogue;
use crate::engine::runbook::document::{CheckedFile, Document, child_pointer};
use crate::engine::runbook::types::{Parameter, ParameterType, Runbook, Step};

/// The parameter in which a hook receives the host of its member.
pub const HOST_PARAMETER: &str = "host";
/// The parameter in which an `after_` hook receives the outcome.
pub const OUTCOME_PARAMETER: &str = "outcome";

/// Returns all errors of a runbook that the inventory attaches to these points, in file order.
pub fn check_hook(document: &Document, points: &[HookPoint], catalogue: &Catalogue) -> Vec<Diagnostic> {
    let errors = check_runbook(document, catalogue);
    if !errors.is_empty() || points.is_empty() {
        return errors;
    }

    let file = CheckedFile { source: &document.source, positions: &document.positions };
    let mut checker = HookChecker { file, catalogue, errors };
    for point in points {
        for (name, parameter) in &document.runbook.parameters {
            checker.check_parameter(*point, name, parameter);
        }
    }
    checker.check_steps(&document.runbook.steps, "/steps");

    checker.errors.stable_sort_by_key(|error| error.span.start);
    checker.errors.dedup();
    checker.errors
}

impl Catalogue {
    /// The first reason why the runbook with this name cannot serve as a hook at these points.
    pub fn find_hook_error(&self, name: &str, points: &[HookPoint]) -> Option<String> {
        let entry = match self.entry(name) {
            Ok(entry) => entry,
            Err(error) => return Some(error.to_string()),
        };

        let errors = entry.document().map_or_else(Clone::clone, |document| check_hook(document, points, self));
        errors.first().map(|error| format!("{} ({}, line {})", error.message, entry.origin, error.line))
    }
}

struct HookChecker<'a> {
    file: CheckedFile<'a>,
    catalogue: &'a Catalogue,
    errors: Vec<Diagnostic>,
}

impl HookChecker<'_> {
    fn check_parameter(&mut self, point: HookPoint, name: &str, parameter: &Parameter) {
        let pointer = child_pointer("/parameters", name);
        let is_outcome = name == OUTCOME_PARAMETER && point.is_after();
        // Every runbook's parameter `host` is checked to be one host.
        let is_passed = is_outcome || name == HOST_PARAMETER && point.has_host();

        if is_outcome && (parameter.many || parameter.kind != ParameterType::Text) {
            let error = self.file.at_key(&pointer, format!("`{}` passes text in `{name}`", point.name()));
            self.errors.push(error.hint(format!("write `{name}: {{type: text}}`")));
        }
        if !is_passed && parameter.default.is_none() && parameter.kind != ParameterType::Secret {
            let error = self.file.at_key(&pointer, format!("`{}` does not pass `{name}`", point.name()));
            self.errors.push(error.hint("give the parameter a `default`, or remove it"));
        }
    }

    fn check_steps(&mut self, steps: &[Step], parent: &str) {
        for (index, step) in steps.iter().enumerate() {
            let pointer = child_pointer(parent, &index.to_string());
            if let Some(violation) = find_violation(step) {
                let error = self.file.at_value(&child_pointer(&pointer, violation.key), violation.message);
                self.errors.push(error.hint("move the step to a runbook that includes the built-in one"));
            }

            if let Some(name) = &step.include
                && let Some(violation) = self.find_included_violation(name, &mut BTreeSet::new())
            {
                let error = self.file.at_value(&child_pointer(&pointer, "include"), violation.message);
                self.errors.push(error.hint(format!("`{name}` does that")));
            }
            self.check_steps(&step.steps, &child_pointer(&pointer, "steps"));
        }
    }

    fn find_included_violation(&self, name: &str, visited: &mut BTreeSet<String>) -> Option<Violation> {
        if !visited.insert(name.to_owned()) {
            return None;
        }

        let runbook: &Runbook = &self.catalogue.load(name).ok()?.runbook;
        runbook.all_steps().into_iter().find_map(|step| {
            find_violation(step).or_else(|| self.find_included_violation(step.include.as_ref()?, visited))
        })
    }
}

/// Something that a step does, and a hook may not.
struct Violation {
    /// The key of the step that is at fault.
    key: &'static str,
    message: String,
}

impl Violation {
    fn new(key: &'static str, forbidden: &str) -> Self {
        Self { key, message: format!("a hook may not {forbidden}") }
    }
}

fn find_violation(step: &Step) -> Option<Violation> {
    if step.hold.is_some() || step.also.is_some() {
        let key = if step.hold.is_some() { "hold" } else { "also" };
        return Some(Violation::new(key, "hold a change"));
    }

    let (name, with) = step.action.as_ref().filter(|_| !step.is_declaration())?.iter().next()?;
    let with = if with.is_null() { &json!({}) } else { with };
    match build_unbound_action(name, with) {
        Some(action) => action.effects().forbidden_in_hook().map(|forbidden| Violation::new("do", forbidden)),
        None if is_meant_for_hooks(name) => None,
        // Its effects depend on expressions, which have no value yet.
        None => Some(Violation::new("do", &format!("use `{name}`"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::yaml::SourceFile;
    use crate::engine::runbook::embedded::{EMBEDDED, PARTS};
    use crate::engine::runbook::parse::parse_runbook;

    fn list_errors(point: HookPoint, text: &str) -> Vec<String> {
        let document = parse_runbook(SourceFile::new("hook.yaml", format!("title: Hook\n{text}"))).unwrap();
        check_hook(&document, &[point], &Catalogue::embedded()).into_iter().map(|error| error.message).collect()
    }

    #[test]
    fn a_hook_requires_only_the_parameters_that_its_point_passes() {
        let text = "parameters: {host: {type: host}, outcome: {type: text}}\nsteps: [{id: wait, do: {wait: {}}}]";
        assert_eq!(list_errors(HookPoint::AfterMemberStart, text), [""; 0]);
        assert_eq!(list_errors(HookPoint::BeforeMemberStop, text), ["`before_member_stop` does not pass `outcome`"]);
        assert_eq!(list_errors(HookPoint::AfterRun, text), ["`after_run` does not pass `host`"]);

        let number = "parameters: {outcome: {type: number}}\nsteps: [{id: wait, do: {wait: {}}}]";
        assert_eq!(list_errors(HookPoint::AfterRun, number), ["`after_run` passes text in `outcome`"]);
    }

    #[test]
    fn an_include_or_a_hold_cannot_hide_a_forbidden_action() {
        let include = "steps: [{id: all, include: restart, with: {hosts: [etcd-1]}}]";
        assert_eq!(list_errors(HookPoint::BeforeRun, include), ["a hook may not change the cluster"]);

        let hold = "steps: [{id: held, hosts: etcd-1, hold: {service.stop: {}}, steps: [{id: wait, do: {wait: {}}}]}]";
        assert_eq!(list_errors(HookPoint::BeforeRun, hold), ["a hook may not hold a change"]);

        let wait = "steps: [{id: wait, include: parts/await-member, with: {host: etcd-1}}]";
        assert_eq!(list_errors(HookPoint::BeforeRun, wait), [""; 0]);
    }

    /// The built-in runbooks use nearly every action, with expressions in their parameters.
    #[test]
    fn expressions_do_not_hide_the_effects_of_an_action() {
        let catalogue = Catalogue::embedded();
        let mut allowed = BTreeSet::new();
        for (name, _) in EMBEDDED.iter().chain(PARTS) {
            let steps = catalogue.load(name).unwrap().runbook.all_steps();
            let passing = steps.into_iter().filter(|step| !step.is_declaration() && find_violation(step).is_none());
            allowed.extend(passing.flat_map(|step| step.action.iter().flatten()).map(|(action, _)| action.as_str()));
        }

        let changes = ["service.stop", "etcd.configure", "member.add", "file.move_aside", "etcd.swap", "etcd.upgrade"];
        assert!(changes.iter().all(|action| !allowed.contains(action)), "{allowed:?}");
        assert!(allowed.contains("wait"), "{allowed:?}");
    }
}
