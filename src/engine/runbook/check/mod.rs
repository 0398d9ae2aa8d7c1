//! Finds all errors in a runbook that can be detected without a cluster.

mod actions;
mod includes;
mod parameters;
mod resolve;
mod steps;
mod texts;

use std::collections::BTreeMap;

use serde_json::Value;

use self::includes::Included;
use self::resolve::{Gives, VisibleNames, reaches};
use self::texts::Timing;
use super::catalogue::Catalogue;
use super::place::{CheckedFile, Document, child};
use super::scope::{RESERVED, Type};
use super::shape::Given;
use super::types::{Runbook, Step};
use crate::base::yaml::Diagnostic;
use crate::engine::registry::{action_kind, is_literal};
use crate::step::Risk;

/// Returns all errors in file order.
pub fn check(document: &Document, catalogue: &Catalogue) -> Vec<Diagnostic> {
    run_checker(document, catalogue).0
}

/// The first error of each `include` step that has one, by the ID of the step.
pub(super) fn check_includes(document: &Document, catalogue: &Catalogue) -> BTreeMap<String, String> {
    run_checker(document, catalogue).1
}

fn run_checker(document: &Document, catalogue: &Catalogue) -> (Vec<Diagnostic>, BTreeMap<String, String>) {
    let runbook = &document.runbook;
    // Reversed, so that the first step wins if an ID is duplicated.
    let steps = runbook.all_steps().into_iter().rev();
    let all_steps: BTreeMap<&str, Gives> = steps.map(|step| (step.id.as_str(), gives(step))).collect();
    let place = CheckedFile { source: &document.source, positions: &document.positions };
    let mut checker = Checker {
        runbook,
        place: &place,
        catalogue,
        all_steps: &all_steps,
        included: Included::default(),
        found: Vec::new(),
    };
    checker.head();
    checker.steps();
    let mut found = checker.found;
    found.sort_by_key(|one| (one.span.start, one.span.end));
    found.dedup();
    (found, checker.included.errors)
}

struct Checker<'a> {
    runbook: &'a Runbook,
    place: &'a CheckedFile<'a>,
    catalogue: &'a Catalogue,
    all_steps: &'a BTreeMap<&'a str, Gives>,
    included: Included,
    found: Vec<Diagnostic>,
}

impl<'a> Checker<'a> {
    /// The variables that are visible outside of steps, for example in the title.
    fn root_scope(&self) -> VisibleNames<'a> {
        VisibleNames {
            place: self.place,
            runbook: self.runbook,
            on_hosts: false,
            items: Vec::new(),
            steps: Vec::new(),
            facts: true,
            names: true,
            all_steps: self.all_steps,
        }
    }

    fn wrong_key(&mut self, pointer: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.found.push(self.place.at_key(pointer, message).hint(hint));
    }

    fn wrong_value(&mut self, pointer: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.found.push(self.place.at_value(pointer, message).hint(hint));
    }

    fn head(&mut self) {
        let whole = self.root_scope();
        whole.template("/title", &self.runbook.title, Timing::Early, &mut self.found);
        for (name, parameter) in &self.runbook.parameters {
            self.parameter(name, parameter);
        }
        for (index, argument) in self.runbook.command.iter().flat_map(|command| &command.arguments).enumerate() {
            if !self.runbook.parameters.contains_key(&argument.parameter) {
                let message = format!("unknown parameter `{}`", argument.parameter);
                self.wrong_value(
                    &format!("/command/arguments/{index}/parameter"),
                    message,
                    "add it under `parameters`",
                );
            }
        }
        for (name, text) in &self.runbook.names {
            self.named(name, text);
        }
        for name in self.runbook.facts.keys() {
            self.fact(name);
        }
        for (index, condition) in self.runbook.requires.iter().enumerate() {
            self.requirement(condition, &format!("/requires/{index}"), &whole);
        }
    }

    /// Checks a `let` definition in the widest possible scope. Each use is checked again in its own scope.
    fn named(&mut self, name: &'a str, text: &'a str) {
        let pointer = child("/let", name);
        self.new_name(&pointer, name, "variable");
        if reaches(self.runbook, name, name) {
            self.wrong_key(&pointer, format!("`{name}` refers to itself"), "names under `let` must not form a cycle");
            return;
        }
        let mut best = self.root_scope();
        best.on_hosts = true;
        let rounds = self.runbook.all_steps().into_iter().rev().filter(|step| step.for_each.is_some());
        best.items = rounds.map(|step| (step.item.as_deref().unwrap_or("item"), Type::Any)).collect();
        best.steps = self.all_steps.iter().map(|(id, gives)| (*id, *gives)).collect();
        best.template(&pointer, text, Timing::Deferred, &mut self.found);
    }

    fn fact(&mut self, name: &'a str) {
        let fact = &self.runbook.facts[name];
        let pointer = child("/facts", name);
        if !is_identifier(name) {
            self.bad_name(&pointer, name, "fact");
        }
        let mut scope = self.root_scope();
        scope.facts = false;
        if let Some(hosts) = &fact.hosts {
            self.hosts(hosts, &child(&pointer, "hosts"), &scope);
            scope.on_hosts = true;
        }
        let below = child(&pointer, "do");
        self.action(&fact.action, &below, &scope, Timing::Early);
        if let Some((name, with)) = fact.action.iter().next()
            && is_literal(with)
            && crate::engine::registry::risk(name, with).is_some_and(|risk| risk != Risk::ReadOnly)
        {
            self.wrong_key(
                &child(&below, name),
                format!("`{name}` makes changes, but facts must be read-only"),
                "make it a step",
            );
        }
    }

    /// Accepts a host, a list of hosts, or an expression for either that does not depend on step output.
    fn hosts(&mut self, hosts: &Value, pointer: &str, scope: &VisibleNames<'a>) {
        match hosts {
            Value::String(text) => {
                let Given::Typed(of) = scope.template(pointer, text, Timing::Early, &mut self.found) else { return };
                let hint = match of {
                    Type::Host | Type::Text | Type::Any | Type::List(Type::Host | Type::Text | Type::Any) => return,
                    Type::Member => "append `.host`",
                    Type::List(Type::Member) => "write `… | map(attribute='host')`, or use `cluster.hosts`",
                    _ => "give a host or a list of hosts",
                };
                self.wrong_value(pointer, format!("expected hosts, found {}", of.description()), hint);
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    let below = child(pointer, &index.to_string());
                    if item.is_string() {
                        self.hosts(item, &below, scope);
                    } else {
                        self.found.push(self.place.at_value(&below, "expected a host name"));
                    }
                }
            }
            _ => {
                self.wrong_value(
                    pointer,
                    "expected a host name, a list of names or an expression",
                    "write for example `hosts: ${{ members }}`",
                );
            }
        }
    }

    /// Checks that a user-defined name is a valid identifier and not already in use.
    fn new_name(&mut self, pointer: &str, name: &str, what: &str) {
        if !is_identifier(name) {
            self.bad_name(pointer, name, what);
        } else if RESERVED.contains(&name) {
            self.wrong_key(pointer, format!("the name `{name}` is reserved"), "choose another name");
        } else if pointer.starts_with("/let/") && self.runbook.parameters.contains_key(name) {
            self.wrong_key(pointer, format!("`{name}` is already a parameter"), "choose another name");
        }
    }

    fn bad_name(&mut self, pointer: &str, name: &str, what: &str) {
        self.wrong_key(
            pointer,
            format!("invalid {what} name `{name}`"),
            format!("write `{}`: letters, digits and `_`", identifier(name)),
        );
    }
}

fn gives(step: &Step) -> Gives {
    match step.action.as_ref().and_then(|action| action.keys().next()) {
        Some(name) => action_kind(name).map_or(Gives::Unknown, Gives::Output),
        None => Gives::Nothing,
    }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

fn identifier(name: &str) -> String {
    let plain: String = name
        .to_lowercase()
        .chars()
        .map(|c| if c.is_ascii_lowercase() || c.is_ascii_digit() { c } else { '_' })
        .collect();
    let plain = plain.trim_matches('_');
    if plain.starts_with(|c: char| c.is_ascii_lowercase()) { plain.to_owned() } else { format!("step_{plain}") }
}
