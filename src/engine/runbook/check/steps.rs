//! Checks the IDs, keys and expressions of steps.

use std::collections::BTreeSet;

use super::resolve::VisibleNames;
use super::texts::Timing;
use super::{Checker, gives, identifier, is_identifier};
use crate::engine::registry::ACTIONS;
use crate::engine::runbook::place::child;
use crate::engine::runbook::scope::{RESERVED, Type};
use crate::engine::runbook::types::{MAX_PHASES, PhaseMarker, Step};

/// Keys that only some kinds of step have.
const ACTION_ONLY: [&str; 8] = ["guard", "done_when", "expect", "within", "timeout", "at_once", "risk", "allow"];
const GROUP_ONLY: [&str; 3] = ["for_each", "as", "hold"];

impl<'a> Checker<'a> {
    pub(super) fn steps(&mut self) {
        let mut scope = self.root_scope();
        let mut known = BTreeSet::new();
        self.list(&self.runbook.steps, "/steps", &mut scope, &mut known);
    }

    /// Checks steps in order, and adds each step's output to the scope of the following ones.
    fn list(&mut self, steps: &'a [Step], pointer: &str, scope: &mut VisibleNames<'a>, known: &mut BTreeSet<&'a str>) {
        for (index, step) in steps.iter().enumerate() {
            let below = child(pointer, &index.to_string());
            self.id(step, &below, known);
            self.misplaced(step, &below);
            let mut inner = scope.clone();
            self.step(step, &below, &mut inner, known);
            // Outputs inside a loop are not visible outside, because each iteration has its own.
            if step.for_each.is_none() {
                scope.steps = inner.steps;
            }
            scope.steps.push((&step.id, gives(step)));
        }
    }

    fn id(&mut self, step: &'a Step, pointer: &str, known: &mut BTreeSet<&'a str>) {
        let at = child(pointer, "id");
        if !is_identifier(&step.id) {
            let message = format!("invalid step ID `{}`", step.id);
            let hint = format!("write `{}`: lower-case letters, digits and `_`", identifier(&step.id));
            self.wrong_value(&at, message, hint);
        } else if !known.insert(&step.id) {
            self.wrong_value(&at, format!("duplicate step ID `{}`", step.id), "step IDs must be unique within a file");
        }
    }

    fn misplaced(&mut self, step: &Step, pointer: &str) {
        let (what, wrong): (&str, Vec<&str>) = if step.is_declaration() {
            ("a `plan.*` action", ACTION_ONLY.iter().copied().chain(["hold", "also", "with", "phase"]).collect())
        } else if step.action.is_some() {
            ("an action", GROUP_ONLY.iter().copied().chain(["with"]).collect())
        } else if step.include.is_some() {
            let wrong = ACTION_ONLY.iter().chain(&GROUP_ONLY).copied().chain(["hosts"]);
            ("an include", wrong.collect())
        } else {
            // A group with a hold may need `allow` for the hold's action.
            let wrong = ACTION_ONLY.iter().copied().filter(|key| *key != "allow" || step.hold.is_none());
            ("a group", wrong.chain(["with"]).collect())
        };
        for key in wrong {
            let at = child(pointer, key);
            if self.place.positions.key(&at).is_none() {
                continue;
            }
            let hint = match (key, what) {
                ("hosts", _) => "an included runbook takes its hosts as a parameter",
                ("phase", _) => "move it to the first step that runs in this phase",
                ("with", _) => "`with` gives an included runbook its parameters",
                ("for_each" | "as" | "hold" | "also", _) => "put the step into a group: `steps:`",
                (_, "a group") => "move it to the steps inside the group",
                _ => "move it to a step that has `do`",
            };
            self.wrong_key(&at, format!("{what} cannot have `{key}`"), hint);
        }
        if step.item.is_some() && step.for_each.is_none() {
            let one = self.place.at_key(&child(pointer, "as"), "`as` requires `for_each`");
            self.found.push(one);
        }
        if step.at_once == Some(0) {
            self.wrong_value(
                &child(pointer, "at_once"),
                "`at_once` must be at least 1",
                "remove `at_once` to run on all hosts in parallel",
            );
        }
    }

    fn step(&mut self, step: &'a Step, pointer: &str, scope: &mut VisibleNames<'a>, known: &mut BTreeSet<&'a str>) {
        if let Some(text) = &step.for_each {
            // The marker of a loop is evaluated once, outside the loop, unless it uses the item.
            if !step.marks_each_item() {
                self.phase(step, pointer, scope);
            }
            self.for_each(step, text, pointer, scope);
        }
        if let Some(hosts) = &step.hosts {
            self.hosts(hosts, &child(pointer, "hosts"), scope);
            scope.on_hosts = true;
        }
        if let Some(text) = &step.when {
            self.when(text, &child(pointer, "when"), scope);
        }
        if step.for_each.is_none() || step.marks_each_item() {
            self.phase(step, pointer, scope);
        }
        if let Some(title) = &step.title {
            scope.template(&child(pointer, "title"), title, Timing::Early, &mut self.found);
        }
        if let Some(text) = &step.if_stuck {
            scope.template(&child(pointer, "if_stuck"), text, Timing::Early, &mut self.found);
        }
        if let Some(hold) = &step.hold {
            self.hold(hold, &child(pointer, "hold"), scope);
        }
        if let Some(also) = &step.also {
            let (at, mut there) = (child(pointer, "also"), scope.clone());
            self.hosts(&also.hosts, &child(&at, "hosts"), &there);
            there.on_hosts = true;
            self.hold(&also.hold, &child(&at, "hold"), &there);
        }
        if let Some(action) = &step.action {
            self.action(action, &child(pointer, "do"), scope, Timing::Deferred);
            self.conditions(step, pointer, scope);
        }
        if let Some(name) = &step.include {
            let known = self.found.len();
            self.include(
                name,
                &serde_json::json!(step.with),
                (&child(pointer, "include"), &child(pointer, "with")),
                scope,
            );
            self.included.errors.extend(self.found.get(known).map(|error| (step.id.clone(), error.message.clone())));
        }
        self.list(&step.steps, &child(pointer, "steps"), scope, known);
    }

    fn phase(&mut self, step: &Step, pointer: &str, scope: &VisibleNames<'a>) {
        let at = child(pointer, "phase");
        let texts = match &step.phase {
            None => return,
            Some(PhaseMarker::Text(text)) => vec![(at.clone(), Some(text))],
            Some(PhaseMarker::Texts(texts)) => vec![
                (child(&at, "title"), Some(&texts.title)),
                (child(&at, "running"), texts.running.as_ref()),
                (child(&at, "done"), texts.done.as_ref()),
            ],
        };
        for (below, text) in texts {
            let Some(text) = text else { continue };
            if text.trim().is_empty() {
                self.wrong_value(&below, "the name of a phase cannot be empty", "write for example `Restart etcd`");
            }
            scope.template(&below, text, Timing::Early, &mut self.found);
        }
        let mut marked = self.runbook.all_steps().into_iter().filter(|other| other.phase.is_some());
        if marked.nth(MAX_PHASES).is_some_and(|extra| std::ptr::eq(extra, step)) {
            let message = format!("a runbook can have at most {MAX_PHASES} `phase` markers");
            self.wrong_key(&at, message, "remove a marker: its steps then belong to the phase before it");
        }
    }

    fn conditions(&mut self, step: &'a Step, pointer: &str, scope: &VisibleNames<'a>) {
        let mut after = scope.clone();
        // The expectations after the call may read the call's own output.
        after.steps.push((&step.id, gives(step)));
        let lists =
            [("guard", &step.guard, scope), ("done_when", &step.done_when, scope), ("expect", &step.expect, &after)];
        for (key, conditions, scope) in lists {
            for (index, condition) in conditions.iter().enumerate() {
                let below = child(&child(pointer, key), &index.to_string());
                self.condition(condition, &below, scope, Timing::Deferred);
            }
        }
    }

    fn for_each(&mut self, step: &'a Step, text: &str, pointer: &str, scope: &mut VisibleNames<'a>) {
        let at = child(pointer, "for_each");
        let item = match scope.bare(&at, text, &mut self.found) {
            Type::List(item) => *item,
            Type::Any => Type::Any,
            other => {
                let message = format!("expected a list for `for_each`, found {}", other.description());
                self.found.push(self.place.at_value(&at, message));
                Type::Any
            }
        };
        let name = step.item.as_deref().unwrap_or("item");
        let is_taken = RESERVED.contains(&name) || name == "host" || self.runbook.parameters.contains_key(name);
        if step.item.is_some() && (is_taken || !is_identifier(name)) {
            let hint =
                if is_taken { "this name is already in use" } else { "write lower-case letters, digits and `_`" };
            self.wrong_value(&child(pointer, "as"), format!("`{name}` cannot be the name of the item"), hint);
        }
        scope.items.push((name, item));
    }

    fn when(&mut self, text: &str, pointer: &str, scope: &VisibleNames<'a>) {
        let of = scope.bare(pointer, text, &mut self.found);
        if !matches!(of, Type::Bool | Type::Any) {
            let hint =
                if matches!(of, Type::List(_)) { "write `… | length > 0`" } else { "compare it with something" };
            self.wrong_value(pointer, format!("expected true or false for `when`, found {}", of.description()), hint);
        }
    }

    fn hold(&mut self, hold: &crate::engine::runbook::types::Keyed, pointer: &str, scope: &VisibleNames<'a>) {
        let Some(kind) = self.action(hold, pointer, scope, Timing::Early) else {
            return;
        };
        if !kind.is_holdable {
            let others: Vec<&str> = ACTIONS.iter().filter(|kind| kind.is_holdable).map(|kind| kind.name).collect();
            let message = format!("`{}` cannot be used under `hold` because it cannot be reverted", kind.name);
            self.wrong_key(&child(pointer, kind.name), message, format!("expected one of: {}", others.join(", ")));
        }
    }
}
