//! Checks the names of actions and conditions, and validates their parameters against their schemas.

use serde_json::Value;

use super::Checker;
use super::internal::WrittenCall;
use super::resolve::VisibleNames;
use super::templates::Timing;
use crate::base::hint::etcdops;
use crate::base::suggest::closest_match;
use crate::engine::registry::{
    ACTIONS, CONDITIONS, action_kind, add_supplied_parameters, build_action, build_condition, condition_kind,
    convert_sizes, exclusive_parameters, is_literal, missing_host_parameter,
};
use crate::engine::runbook::document::child_pointer;
use crate::engine::runbook::shape::validate_value;
use crate::engine::runbook::types::SingleKeyMap;
use crate::step::Invocation;
use crate::step::actions::local_run::is_local_run;
use crate::step::actions::local_run::literals::find_violations;
use crate::step::actions::local_run::stored::remove_source;
use crate::step::kind::ActionKind;

/// Converts sizes to bytes, as the planner does.
fn with_sizes(name: &str, with: &Value) -> Result<Invocation, String> {
    let mut named = Invocation { name: name.to_owned(), with: with.clone() };
    convert_sizes(&mut named)?;
    Ok(named)
}

impl<'a> Checker<'a> {
    /// Returns the action's kind if its name is known.
    pub(super) fn check_action(
        &mut self,
        keyed: &SingleKeyMap,
        pointer: &str,
        scope: &VisibleNames<'a>,
        timing: Timing,
    ) -> Option<&'static ActionKind> {
        let (name, with) = keyed.iter().next()?;
        let below = child_pointer(pointer, name);
        let Some(kind) = action_kind(name) else {
            let is_condition = condition_kind(name).is_some();
            let names = ACTIONS.iter().map(|kind| kind.name);
            self.report_unknown(&below, "action", name, &names.collect::<Vec<_>>(), is_condition);
            self.check_templates_only(with, &below, scope);
            return None;
        };

        let written = is_local_run(name).then(|| remove_source(with));
        let with = written.as_ref().unwrap_or(with);
        if is_local_run(name) {
            self.check_local_command(with, &below);
        }

        let schema = (kind.schema)().to_value();
        scope.record_action(&WrittenCall { name, with, schema: &schema, pointer: &below });

        let before = self.diagnostics.len();
        self.check_arguments(with, &schema, &below, scope, timing);
        if self.diagnostics.len() == before
            && is_literal(&add_supplied_parameters(name, with))
            && let Err(reason) = with_sizes(name, with).and_then(|named| build_action(&named))
        {
            self.diagnostics.push(self.file.at_value(&below, reason));
        }
        self.check_exclusive_parameters(name, with, &below);

        if kind.on_hosts && !scope.on_hosts {
            self.report_key_error(
                &below,
                format!("`{name}` runs on hosts, but the step has no `hosts`"),
                "add `hosts:` to the step or to an enclosing group",
            );
        }
        Some(kind)
    }

    pub(super) fn check_condition(
        &mut self,
        keyed: &SingleKeyMap,
        pointer: &str,
        scope: &VisibleNames<'a>,
        timing: Timing,
    ) {
        let Some((name, with)) = keyed.iter().next() else {
            return;
        };
        let below = child_pointer(pointer, name);
        let Some(kind) = condition_kind(name) else {
            let is_action = action_kind(name).is_some();
            let names = CONDITIONS.iter().map(|kind| kind.name);
            self.report_unknown(&below, "condition", name, &names.collect::<Vec<_>>(), is_action);
            self.check_templates_only(with, &below, scope);
            return;
        };

        if let Some(parameter) = missing_host_parameter(name, with).filter(|_| !scope.on_hosts) {
            let message = format!("`{name}` needs a host");
            self.report_key_error(&below, message, format!("set `{parameter}: HOST`, or add `hosts:` to the step"));
        }

        let schema = (kind.schema)().to_value();
        scope.record_condition(&WrittenCall { name, with, schema: &schema, pointer: &below });

        let before = self.diagnostics.len();
        self.check_arguments(with, &schema, &below, scope, timing);
        if self.diagnostics.len() == before
            && is_literal(&add_supplied_parameters(name, with))
            && let Err(reason) = with_sizes(name, with).and_then(|named| build_condition(&named))
        {
            self.diagnostics.push(self.file.at_value(&below, reason));
        }
        self.check_exclusive_parameters(name, with, &below);
    }

    fn check_local_command(&mut self, with: &Value, pointer: &str) {
        for violation in find_violations(with) {
            let below = violation.path.iter().fold(pointer.to_owned(), |parent, key| child_pointer(&parent, key));
            self.report_key_error(&below, violation.message, violation.hint);
        }
    }

    fn check_exclusive_parameters(&mut self, name: &str, with: &Value, pointer: &str) {
        let Some([one, other]) = exclusive_parameters(name) else {
            return;
        };
        let text = match (with.get(one), with.get(other)) {
            (Some(_), Some(_)) => format!("`{name}` has both `{one}` and `{other}`"),
            (None, None) => format!("`{name}` has neither `{one}` nor `{other}`"),
            _ => return,
        };
        self.report_key_error(pointer, text, "set exactly one of them");
    }

    fn report_unknown(&mut self, pointer: &str, what: &str, name: &str, known: &[&'static str], is_other: bool) {
        let hint = match (closest_match(name, known.iter().copied()), is_other, what) {
            (_, true, "action") => {
                format!("`{name}` is a condition: use it under requires, guard, done_when or expect")
            }
            (_, true, _) => format!("`{name}` is an action: use it under do or hold"),
            (Some(near), ..) => format!("did you mean `{near}`?"),
            (None, ..) => format!("list all {what}s with: {}", etcdops("runbooks reference")),
        };
        self.report_key_error(pointer, format!("unknown {what} `{name}`"), hint);
    }

    /// Checks the expressions in the parameters of an unknown action or condition.
    fn check_templates_only(&mut self, with: &Value, pointer: &str, scope: &VisibleNames<'a>) {
        let _ = validate_value(self.file, with, &Value::Bool(true), pointer, "parameter", &mut |pointer, text, _| {
            scope.check_template(pointer, text, Timing::Deferred, &mut self.diagnostics)
        });
    }

    /// Validates parameters against a schema, and checks each string as a template.
    pub(super) fn check_arguments(
        &mut self,
        with: &Value,
        schema: &Value,
        pointer: &str,
        scope: &VisibleNames<'a>,
        timing: Timing,
    ) {
        let mut template_errors = Vec::new();
        let found =
            validate_value(self.file, with, schema, pointer, "parameter", &mut |pointer, text, allows_deferred| {
                let timing = if allows_deferred { timing } else { Timing::PlanTime };
                scope.check_template(pointer, text, timing, &mut template_errors)
            });
        self.diagnostics.extend(found);
        self.diagnostics.extend(template_errors);
    }
}
