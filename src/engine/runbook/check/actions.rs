//! Checks the names of actions and conditions, and validates their parameters against their schemas.

use serde_json::Value;

use super::Checker;
use super::resolve::VisibleNames;
use super::texts::Timing;
use crate::base::suggest::closest_match;
use crate::engine::registry::{
    ACTIONS, CONDITIONS, action, action_kind, asks_steps_host, condition, condition_kind, convert_sizes, is_literal,
};
use crate::engine::runbook::place::child;
use crate::engine::runbook::shape::misfits;
use crate::engine::runbook::types::Keyed;
use crate::step::Invocation;
use crate::step::kind::ActionKind;

/// Actions and conditions that require exactly one of two parameters.
const EITHER: [(&str, [&str; 2]); 2] = [("host.run", ["argv", "script"]), ("command", ["argv", "script"])];

/// Converts sizes to bytes, as the planner does.
fn with_sizes(name: &str, with: &Value) -> Result<Invocation, String> {
    let mut named = Invocation { name: name.to_owned(), with: with.clone() };
    convert_sizes(&mut named)?;
    Ok(named)
}

impl<'a> Checker<'a> {
    /// Returns the action's kind if its name is known.
    pub(super) fn action(
        &mut self,
        keyed: &Keyed,
        pointer: &str,
        scope: &VisibleNames<'a>,
        known: Timing,
    ) -> Option<&'static ActionKind> {
        let (name, with) = keyed.iter().next()?;
        let below = child(pointer, name);
        let Some(kind) = action_kind(name) else {
            let is_condition = condition_kind(name).is_some();
            let names = ACTIONS.iter().map(|kind| kind.name);
            self.unknown(&below, "action", name, &names.collect::<Vec<_>>(), is_condition);
            self.unread(with, &below, scope);
            return None;
        };
        let before = self.found.len();
        self.with(with, &(kind.schema)().to_value(), &below, scope, known);
        if self.found.len() == before && is_literal(with) {
            let built = with_sizes(name, with).and_then(|named| action(&named));
            self.found.extend(built.err().map(|reason| self.place.at_value(&below, reason)));
        }
        self.either(name, with, &below);
        if kind.on_hosts && !scope.on_hosts {
            self.wrong_key(
                &below,
                format!("`{name}` runs on hosts, but the step has no `hosts`"),
                "add `hosts:` to the step or to an enclosing group",
            );
        }
        Some(kind)
    }

    pub(super) fn condition(&mut self, keyed: &Keyed, pointer: &str, scope: &VisibleNames<'a>, known: Timing) {
        let Some((name, with)) = keyed.iter().next() else {
            return;
        };
        let below = child(pointer, name);
        let Some(kind) = condition_kind(name) else {
            let is_action = action_kind(name).is_some();
            let names = CONDITIONS.iter().map(|kind| kind.name);
            self.unknown(&below, "condition", name, &names.collect::<Vec<_>>(), is_action);
            self.unread(with, &below, scope);
            return;
        };
        if let Some(parameter) = asks_steps_host(name, with).filter(|_| !scope.on_hosts) {
            let message = format!("`{name}` needs a host");
            self.wrong_key(&below, message, format!("set `{parameter}: HOST`, or add `hosts:` to the step"));
        }
        let before = self.found.len();
        self.with(with, &(kind.schema)().to_value(), &below, scope, known);
        if self.found.len() == before && is_literal(with) {
            let built = with_sizes(name, with).and_then(|named| condition(&named));
            self.found.extend(built.err().map(|reason| self.place.at_value(&below, reason)));
        }
        self.either(name, with, &below);
    }

    fn either(&mut self, name: &str, with: &Value, pointer: &str) {
        let Some((_, [one, other])) = EITHER.iter().find(|(known, _)| *known == name) else {
            return;
        };
        let text = match (with.get(one), with.get(other)) {
            (Some(_), Some(_)) => format!("`{name}` has both `{one}` and `{other}`"),
            (None, None) => format!("`{name}` has neither `{one}` nor `{other}`"),
            _ => return,
        };
        self.wrong_key(pointer, text, "set exactly one of them");
    }

    fn unknown(&mut self, pointer: &str, what: &str, name: &str, known: &[&'static str], is_other: bool) {
        let hint = match (closest_match(name, known.iter().copied()), is_other, what) {
            (_, true, "action") => {
                format!("`{name}` is a condition: use it under requires, guard, done_when or expect")
            }
            (_, true, _) => format!("`{name}` is an action: use it under do or hold"),
            (Some(near), ..) => format!("did you mean `{near}`?"),
            (None, ..) => format!("list all {what}s with: etcdops runbooks reference"),
        };
        self.wrong_key(pointer, format!("unknown {what} `{name}`"), hint);
    }

    /// Checks the expressions in the parameters of an unknown action or condition.
    fn unread(&mut self, with: &Value, pointer: &str, scope: &VisibleNames<'a>) {
        let _ = misfits(self.place, with, &Value::Bool(true), pointer, "parameter", &mut |pointer, text, _| {
            scope.template(pointer, text, Timing::Deferred, &mut self.found)
        });
    }

    /// Validates parameters against a schema, and checks each string as a template.
    pub(super) fn with(
        &mut self,
        with: &Value,
        schema: &Value,
        pointer: &str,
        scope: &VisibleNames<'a>,
        known: Timing,
    ) {
        let mut told = Vec::new();
        let found = misfits(self.place, with, schema, pointer, "parameter", &mut |pointer, text, late| {
            let known = if late { known } else { Timing::Early };
            scope.template(pointer, text, known, &mut told)
        });
        self.found.extend(found);
        self.found.extend(told);
    }
}
