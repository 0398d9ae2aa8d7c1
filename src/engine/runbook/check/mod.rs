//! Finds all errors in a runbook that can be detected without a cluster.

mod actions;
mod briefing;
pub mod hooks;
mod includes;
mod internal;
mod parameters;
mod resolve;
mod steps;
mod templates;

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::Value;

use self::includes::IncludeStats;
use self::resolve::{LetFault, StepOutput, VisibleNames, find_let_fault};
use self::templates::Timing;
use super::catalogue::Catalogue;
use super::document::{CheckedFile, Document, child_pointer};
use super::scope::MAX_LET_DEPTH;
use super::scope::{RESERVED, Type};
use super::shape::TemplateType;
use super::types::{Runbook, Step};
use crate::base::sort::{CollectMap, StableSort};
use crate::base::yaml::Diagnostic;
use crate::engine::registry::{action_kind, is_literal};
use crate::step::Risk;

/// Returns all errors in file order.
pub fn check_runbook(document: &Document, catalogue: &Catalogue) -> Vec<Diagnostic> {
    run_checker(document, catalogue, None).0
}

/// The first error of each `include` step that has one, by the ID of the step.
pub(super) fn check_includes(document: &Document, catalogue: &Catalogue) -> BTreeMap<String, String> {
    run_checker(document, catalogue, None).1
}

/// The uses of internal names in the header and the steps, in file order.
pub(super) fn list_internal_uses(document: &Document, catalogue: &Catalogue) -> Vec<Diagnostic> {
    let uses = RefCell::new(Vec::new());
    run_checker(document, catalogue, Some(&uses));

    // The checker visits some expressions more than once.
    let mut uses = uses.into_inner();
    uses.stable_sort_by_key(|one| (one.span.start, one.message.clone()));
    uses.dedup();
    uses
}

fn run_checker(
    document: &Document,
    catalogue: &Catalogue,
    internal_uses: Option<&RefCell<Vec<Diagnostic>>>,
) -> (Vec<Diagnostic>, BTreeMap<String, String>) {
    let runbook = &document.runbook;
    // Reversed, so that the first step wins if an ID is duplicated.
    let steps = runbook.all_steps().into_iter().rev();
    let all_steps: BTreeMap<&str, StepOutput> =
        steps.map(|step| (step.id.as_str(), classify_output(step))).collect_map();
    let file = CheckedFile { source: &document.source, positions: &document.positions };
    let mut checker = Checker {
        runbook,
        file: &file,
        catalogue,
        all_steps: &all_steps,
        included: IncludeStats::default(),
        diagnostics: Vec::new(),
        internal_uses,
    };
    checker.check_header();
    checker.check_steps();
    let mut found = checker.diagnostics;
    found.stable_sort_by_key(|one| (one.span.start, one.span.end));
    found.dedup();
    (found, checker.included.errors)
}

struct Checker<'a> {
    runbook: &'a Runbook,
    file: &'a CheckedFile<'a>,
    catalogue: &'a Catalogue,
    all_steps: &'a BTreeMap<&'a str, StepOutput>,
    included: IncludeStats,
    diagnostics: Vec<Diagnostic>,
    internal_uses: Option<&'a RefCell<Vec<Diagnostic>>>,
}

impl<'a> Checker<'a> {
    /// The variables that are visible outside of steps, for example in the title.
    fn root_scope(&self) -> VisibleNames<'a> {
        VisibleNames {
            file: self.file,
            runbook: self.runbook,
            on_hosts: false,
            items: Vec::new(),
            steps: Vec::new(),
            allows_facts: true,
            allows_let: true,
            all_steps: self.all_steps,
            internal_uses: self.internal_uses,
            resolved_lets: None,
        }
    }

    fn report_key_error(&mut self, pointer: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.diagnostics.push(self.file.at_key(pointer, message).hint(hint));
    }

    fn report_value_error(&mut self, pointer: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.diagnostics.push(self.file.at_value(pointer, message).hint(hint));
    }

    fn check_header(&mut self) {
        let scope = self.root_scope();
        scope.check_template("/title", &self.runbook.title, Timing::PlanTime, &mut self.diagnostics);

        for (name, parameter) in &self.runbook.parameters {
            self.check_parameter(name, parameter);
        }
        for (index, argument) in self.runbook.command.iter().flat_map(|command| &command.arguments).enumerate() {
            if !self.runbook.parameters.contains_key(&argument.parameter) {
                let message = format!("unknown parameter `{}`", argument.parameter);
                self.report_value_error(
                    &format!("/command/arguments/{index}/parameter"),
                    message,
                    "add it under `parameters`",
                );
            }
        }

        for (name, text) in &self.runbook.names {
            self.check_let(name, text);
        }
        for name in self.runbook.facts.keys() {
            self.check_fact(name);
        }
        self.check_briefing();
        for (index, condition) in self.runbook.requires.iter().enumerate() {
            self.check_requirement(condition, &format!("/requires/{index}"), &scope);
        }
    }

    /// Checks a `let` definition in the widest possible scope. Each use is checked again in its own scope.
    fn check_let(&mut self, name: &'a str, text: &'a str) {
        let pointer = child_pointer("/let", name);
        self.check_declared_name(&pointer, name, "variable");
        if let Some(fault) = find_let_fault(self.runbook, name) {
            let (message, hint) = match fault {
                LetFault::Cycle => (format!("`{name}` refers to itself"), "names under `let` must not form a cycle"),
                LetFault::TooDeep => (
                    format!("`{name}` begins a chain of more than {MAX_LET_DEPTH} `let` names"),
                    "merge some of them into one expression",
                ),
            };
            return self.report_key_error(&pointer, message, hint);
        }

        let mut widest_scope = self.root_scope();
        widest_scope.on_hosts = true;
        let loops = self.runbook.all_steps().into_iter().rev().filter(|step| step.for_each.is_some());
        widest_scope.items = loops.map(|step| (step.item.as_deref().unwrap_or("item"), Type::Any)).collect();
        widest_scope.steps = self.all_steps.iter().map(|(id, output)| (*id, *output)).collect();
        widest_scope.check_template(&pointer, text, Timing::Deferred, &mut self.diagnostics);
    }

    fn check_fact(&mut self, name: &'a str) {
        let fact = &self.runbook.facts[name];
        let pointer = child_pointer("/facts", name);
        if !is_identifier(name) {
            self.report_invalid_name(&pointer, name, "fact");
        }

        let mut scope = self.root_scope();
        scope.allows_facts = false;
        if let Some(hosts) = &fact.hosts {
            self.check_hosts(hosts, &child_pointer(&pointer, "hosts"), &scope);
            scope.on_hosts = true;
        }

        let below = child_pointer(&pointer, "do");
        self.check_action(&fact.action, &below, &scope, Timing::PlanTime);
        if let Some((name, with)) = fact.action.iter().next()
            && is_literal(with)
            && crate::engine::registry::action_risk(name, with).is_some_and(|risk| risk != Risk::ReadOnly)
        {
            self.report_key_error(
                &child_pointer(&below, name),
                format!("`{name}` makes changes, but facts must be read-only"),
                "make it a step",
            );
        }
    }

    /// Accepts a host, a list of hosts, or an expression for either that does not depend on step output.
    fn check_hosts(&mut self, hosts: &Value, pointer: &str, scope: &VisibleNames<'a>) {
        match hosts {
            Value::String(text) => {
                let TemplateType::Typed(ty) =
                    scope.check_template(pointer, text, Timing::PlanTime, &mut self.diagnostics)
                else {
                    return;
                };
                let hint = match ty {
                    Type::Host | Type::Text | Type::Any | Type::List(Type::Host | Type::Text | Type::Any) => return,
                    Type::Member => "append `.host`",
                    Type::List(Type::Member) => "write `… | map(attribute='host')`, or use `cluster.hosts`",
                    _ => "give a host or a list of hosts",
                };
                self.report_value_error(pointer, format!("expected hosts, found {}", ty.description()), hint);
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    let below = child_pointer(pointer, &index.to_string());
                    if item.is_string() {
                        self.check_hosts(item, &below, scope);
                    } else {
                        self.diagnostics.push(self.file.at_value(&below, "expected a host name"));
                    }
                }
            }
            _ => {
                self.report_value_error(
                    pointer,
                    "expected a host name, a list of names or an expression",
                    "write for example `hosts: ${{ members }}`",
                );
            }
        }
    }

    /// Checks that a user-defined name is a valid identifier and not already in use.
    fn check_declared_name(&mut self, pointer: &str, name: &str, what: &str) {
        if !is_identifier(name) {
            self.report_invalid_name(pointer, name, what);
        } else if RESERVED.contains(&name) {
            self.report_key_error(pointer, format!("the name `{name}` is reserved"), "choose another name");
        } else if pointer.starts_with("/let/") && self.runbook.parameters.contains_key(name) {
            self.report_key_error(pointer, format!("`{name}` is already a parameter"), "choose another name");
        }
    }

    fn report_invalid_name(&mut self, pointer: &str, name: &str, what: &str) {
        self.report_key_error(
            pointer,
            format!("invalid {what} name `{name}`"),
            format!("write `{}`: letters, digits and `_`", suggest_identifier(name)),
        );
    }
}

fn classify_output(step: &Step) -> StepOutput {
    match step.action.as_ref().and_then(|action| action.keys().next()) {
        Some(name) => action_kind(name).map_or(StepOutput::Unknown, StepOutput::Output),
        None => StepOutput::Nothing,
    }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

fn suggest_identifier(name: &str) -> String {
    let plain: String = name
        .to_lowercase()
        .chars()
        .map(|c| if c.is_ascii_lowercase() || c.is_ascii_digit() { c } else { '_' })
        .collect();
    let plain = plain.trim_matches('_');
    if plain.starts_with(|c: char| c.is_ascii_lowercase()) { plain.to_owned() } else { format!("step_{plain}") }
}
