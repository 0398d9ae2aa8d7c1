//! Checks the IDs, keys and expressions of steps.

use std::collections::BTreeSet;

use super::resolve::VisibleNames;
use super::templates::Timing;
use super::{Checker, classify_output, is_identifier, suggest_identifier};
use crate::engine::registry::ACTIONS;
use crate::engine::runbook::document::child_pointer;
use crate::engine::runbook::scope::{RESERVED, Type};
use crate::engine::runbook::types::{MAX_PHASES, PhaseMarker, Step};

/// Keys that only some kinds of step have.
const ACTION_ONLY: [&str; 8] = ["guard", "done_when", "expect", "within", "timeout", "at_once", "risk", "allow"];
const GROUP_ONLY: [&str; 3] = ["for_each", "as", "hold"];

impl<'a> Checker<'a> {
    pub(super) fn check_steps(&mut self) {
        let mut scope = self.root_scope();
        let mut used_ids = BTreeSet::new();
        self.check_step_list(&self.runbook.steps, "/steps", &mut scope, &mut used_ids);
    }

    /// Checks steps in order, and adds each step's output to the scope of the following ones.
    fn check_step_list(
        &mut self,
        steps: &'a [Step],
        pointer: &str,
        scope: &mut VisibleNames<'a>,
        used_ids: &mut BTreeSet<&'a str>,
    ) {
        for (index, step) in steps.iter().enumerate() {
            let below = child_pointer(pointer, &index.to_string());
            self.check_step_id(step, &below, used_ids);
            self.check_step_keys(step, &below);
            let mut inner = scope.clone();
            self.check_step(step, &below, &mut inner, used_ids);
            // Outputs inside a loop are not visible outside, because each iteration has its own.
            if step.for_each.is_none() {
                scope.steps = inner.steps;
            }
            scope.steps.push((&step.id, classify_output(step)));
        }
    }

    fn check_step_id(&mut self, step: &'a Step, pointer: &str, used_ids: &mut BTreeSet<&'a str>) {
        let at = child_pointer(pointer, "id");
        if !is_identifier(&step.id) {
            let message = format!("invalid step ID `{}`", step.id);
            let hint = format!("write `{}`: lower-case letters, digits and `_`", suggest_identifier(&step.id));
            self.report_value_error(&at, message, hint);
        } else if !used_ids.insert(&step.id) {
            self.report_value_error(
                &at,
                format!("duplicate step ID `{}`", step.id),
                "step IDs must be unique within a file",
            );
        }
    }

    fn check_step_keys(&mut self, step: &Step, pointer: &str) {
        let (what, forbidden): (&str, Vec<&str>) = if step.is_declaration() {
            ("a `plan.*` action", ACTION_ONLY.iter().copied().chain(["hold", "also", "with", "phase"]).collect())
        } else if step.action.is_some() {
            ("an action", GROUP_ONLY.iter().copied().chain(["with"]).collect())
        } else if step.include.is_some() {
            let forbidden = ACTION_ONLY.iter().chain(&GROUP_ONLY).copied().chain(["hosts"]);
            ("an include", forbidden.collect())
        } else {
            // A group with a hold may need `allow` for the hold's action.
            let forbidden = ACTION_ONLY.iter().copied().filter(|key| *key != "allow" || step.hold.is_none());
            ("a group", forbidden.chain(["with"]).collect())
        };

        for key in forbidden {
            let at = child_pointer(pointer, key);
            if self.file.positions.key(&at).is_none() {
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
            self.report_key_error(&at, format!("{what} cannot have `{key}`"), hint);
        }

        if step.item.is_some() && step.for_each.is_none() {
            let one = self.file.at_key(&child_pointer(pointer, "as"), "`as` requires `for_each`");
            self.diagnostics.push(one);
        }
        if step.at_once == Some(0) {
            self.report_value_error(
                &child_pointer(pointer, "at_once"),
                "`at_once` must be at least 1",
                "remove `at_once` to run on all hosts in parallel",
            );
        }
    }

    fn check_step(
        &mut self,
        step: &'a Step,
        pointer: &str,
        scope: &mut VisibleNames<'a>,
        used_ids: &mut BTreeSet<&'a str>,
    ) {
        if let Some(text) = &step.for_each {
            // The marker of a loop is evaluated once, outside the loop, unless it uses the item.
            if !step.marks_each_item() {
                self.check_phase(step, pointer, scope);
            }
            self.check_for_each(step, text, pointer, scope);
        }
        if let Some(hosts) = &step.hosts {
            self.check_hosts(hosts, &child_pointer(pointer, "hosts"), scope);
            scope.on_hosts = true;
        }
        if let Some(text) = &step.when {
            self.check_when(text, &child_pointer(pointer, "when"), scope);
        }

        if step.for_each.is_none() || step.marks_each_item() {
            self.check_phase(step, pointer, scope);
        }
        if let Some(title) = &step.title {
            scope.check_template(&child_pointer(pointer, "title"), title, Timing::PlanTime, &mut self.diagnostics);
        }
        if let Some(text) = &step.if_stuck {
            scope.check_template(&child_pointer(pointer, "if_stuck"), text, Timing::PlanTime, &mut self.diagnostics);
        }

        if let Some(hold) = &step.hold {
            self.check_hold(hold, &child_pointer(pointer, "hold"), scope);
        }
        if let Some(also) = &step.also {
            let at = child_pointer(pointer, "also");
            let mut also_scope = scope.clone();
            self.check_hosts(&also.hosts, &child_pointer(&at, "hosts"), &also_scope);
            also_scope.on_hosts = true;
            self.check_hold(&also.hold, &child_pointer(&at, "hold"), &also_scope);
        }

        if let Some(action) = &step.action {
            self.check_action(action, &child_pointer(pointer, "do"), scope, Timing::Deferred);
            self.check_step_conditions(step, pointer, scope);
        }
        if let Some(name) = &step.include {
            let error_count = self.diagnostics.len();
            self.check_include(
                name,
                &serde_json::json!(step.with),
                &child_pointer(pointer, "include"),
                &child_pointer(pointer, "with"),
                scope,
            );
            if let Some(error) = self.diagnostics.get(error_count) {
                self.included.errors.insert(step.id.clone(), error.message.clone());
            }
        }

        self.check_step_list(&step.steps, &child_pointer(pointer, "steps"), scope, used_ids);
    }

    fn check_phase(&mut self, step: &Step, pointer: &str, scope: &VisibleNames<'a>) {
        let at = child_pointer(pointer, "phase");
        let texts = match &step.phase {
            None => return,
            Some(PhaseMarker::Text(text)) => vec![(at.clone(), Some(text))],
            Some(PhaseMarker::Texts(texts)) => vec![
                (child_pointer(&at, "title"), Some(&texts.title)),
                (child_pointer(&at, "running"), texts.running.as_ref()),
                (child_pointer(&at, "done"), texts.done.as_ref()),
            ],
        };

        for (below, text) in texts {
            let Some(text) = text else { continue };
            if text.trim().is_empty() {
                self.report_value_error(
                    &below,
                    "the name of a phase cannot be empty",
                    "write for example `Restart etcd`",
                );
            }
            scope.check_template(&below, text, Timing::PlanTime, &mut self.diagnostics);
        }

        // Alternative steps may repeat a marker.
        let mut marked: Vec<&Step> = Vec::new();
        for other in self.runbook.all_steps() {
            if other.phase.is_some() && marked.iter().all(|earlier| earlier.phase != other.phase) {
                marked.push(other);
            }
        }
        if marked.get(MAX_PHASES).is_some_and(|extra| std::ptr::eq(*extra, step)) {
            let message = format!("a runbook can have at most {MAX_PHASES} `phase` markers");
            self.report_key_error(&at, message, "remove a marker: its steps then belong to the phase before it");
        }
    }

    fn check_step_conditions(&mut self, step: &'a Step, pointer: &str, scope: &VisibleNames<'a>) {
        let mut after = scope.clone();
        // The expectations after the call may read the call's own output.
        after.steps.push((&step.id, classify_output(step)));
        let lists =
            [("guard", &step.guard, scope), ("done_when", &step.done_when, scope), ("expect", &step.expect, &after)];
        for (key, conditions, scope) in lists {
            for (index, condition) in conditions.iter().enumerate() {
                let below = child_pointer(&child_pointer(pointer, key), &index.to_string());
                self.check_condition(condition, &below, scope, Timing::Deferred);
            }
        }
    }

    fn check_for_each(&mut self, step: &'a Step, text: &str, pointer: &str, scope: &mut VisibleNames<'a>) {
        let at = child_pointer(pointer, "for_each");
        let item = match scope.check_expression(&at, text, &mut self.diagnostics) {
            Type::List(item) => *item,
            Type::Any => Type::Any,
            other => {
                let message = format!("expected a list for `for_each`, found {}", other.description());
                self.diagnostics.push(self.file.at_value(&at, message));
                Type::Any
            }
        };
        let name = step.item.as_deref().unwrap_or("item");
        let is_taken = RESERVED.contains(&name) || name == "host" || self.runbook.parameters.contains_key(name);
        if step.item.is_some() && (is_taken || !is_identifier(name)) {
            let hint =
                if is_taken { "this name is already in use" } else { "write lower-case letters, digits and `_`" };
            self.report_value_error(
                &child_pointer(pointer, "as"),
                format!("`{name}` cannot be the name of the item"),
                hint,
            );
        }
        scope.items.push((name, item));
    }

    fn check_when(&mut self, text: &str, pointer: &str, scope: &VisibleNames<'a>) {
        let ty = scope.check_expression(pointer, text, &mut self.diagnostics);
        if !matches!(ty, Type::Bool | Type::Any) {
            let hint =
                if matches!(ty, Type::List(_)) { "write `… | length > 0`" } else { "compare it with something" };
            self.report_value_error(
                pointer,
                format!("expected true or false for `when`, found {}", ty.description()),
                hint,
            );
        }
    }

    fn check_hold(
        &mut self,
        hold: &crate::engine::runbook::types::SingleKeyMap,
        pointer: &str,
        scope: &VisibleNames<'a>,
    ) {
        let Some(kind) = self.check_action(hold, pointer, scope, Timing::PlanTime) else {
            return;
        };
        if !kind.is_holdable {
            let others: Vec<&str> = ACTIONS.iter().filter(|kind| kind.is_holdable).map(|kind| kind.name).collect();
            let message = format!("`{}` cannot be used under `hold` because it cannot be reverted", kind.name);
            self.report_key_error(
                &child_pointer(pointer, kind.name),
                message,
                format!("expected one of: {}", others.join(", ")),
            );
        }
    }
}
