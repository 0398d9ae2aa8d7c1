//! Parses a runbook, and reports all structural errors at once.

use std::sync::LazyLock;

use serde_json::Value;

use super::embedded::is_part;
use super::place::{CheckedFile, Document, child};
use super::shape::{Given, misfits};
use super::types::Runbook;
use crate::base::yaml::{self, Diagnostic, Positions, SourceFile};

/// Validates only the structure. The `check` module resolves names and expressions.
pub fn parse(source: SourceFile) -> Result<Document, Vec<Diagnostic>> {
    let positions = Positions::parse(&source).map_err(|found| vec![*found])?;
    let mut found = positions.diagnostics().to_vec();
    let place = CheckedFile { source: &source, positions: &positions };
    match serde_yaml::from_str::<Value>(&source.text) {
        Ok(tree) => {
            let mut literal = |_: &str, _: &str, _: bool| Given::Literal;
            found.extend(misfits(&place, &tree, &SCHEMA, "", "key", &mut literal));
            for (name, fact) in tree.get("facts").and_then(Value::as_object).into_iter().flatten() {
                one_action(&place, fact, "do", &child("/facts", name), &mut found);
            }
            conditions(&place, &tree, "requires", "", &mut found);
            steps(&place, &tree, "", &mut found);
        }
        Err(_) if !found.is_empty() => {}
        Err(_) => found = yaml::parse::<Value>(&source).err().unwrap_or_default(),
    }
    if !found.is_empty() {
        found.sort_by_key(|one| one.span.start);
        return Err(found);
    }
    let runbook: Runbook = yaml::parse(&source)?;
    Ok(Document { runbook, source, positions })
}

static SCHEMA: LazyLock<Value> = LazyLock::new(|| schemars::schema_for!(Runbook).to_value());

/// Checks that each step has exactly one of `do`, `include` and `steps`.
fn steps(place: &CheckedFile<'_>, around: &Value, pointer: &str, found: &mut Vec<Diagnostic>) {
    let Some(all) = around.get("steps").and_then(Value::as_array) else {
        return;
    };
    let pointer = child(pointer, "steps");
    // A part may consist of conditions.
    if all.is_empty() && !is_part(&place.source.name) {
        found
            .push(place.at_key(&pointer, "this runbook has no steps").hint("a runbook or group has at least one step"));
    }
    for (index, step) in all.iter().enumerate() {
        let below = child(&pointer, &index.to_string());
        let Some(fields) = step.as_object() else { continue };
        let does: Vec<&str> = ["do", "include", "steps"].into_iter().filter(|key| fields.contains_key(*key)).collect();
        match does.as_slice() {
            [] => {
                let hint = "give it one of `do:` (an action), `include:` (a runbook) or `steps:` (a group)";
                found.push(place.at_value(&below, "the step does nothing").hint(hint));
            }
            [_] => {}
            [_, second, ..] => {
                let message = format!("a step cannot have both `{}`", does.join("` and `"));
                let hint = "split it into separate steps under `steps:`";
                found.push(place.at_key(&child(&below, second), message).hint(hint));
            }
        }
        for key in ["do", "hold"] {
            one_action(place, step, key, &below, found);
        }
        if let Some(also) = fields.get("also") {
            one_action(place, also, "hold", &child(&below, "also"), found);
        }
        for key in ["guard", "done_when", "expect"] {
            conditions(place, step, key, &below, found);
        }
        steps(place, step, &below, found);
    }
}

fn one_action(place: &CheckedFile<'_>, around: &Value, key: &str, pointer: &str, found: &mut Vec<Diagnostic>) {
    if let Some(action) = around.get(key) {
        let hint = "write `name: {parameters}`, for example `service.stop: {}`";
        keyed(place, action, &child(pointer, key), ("action", hint), found);
    }
}

fn conditions(place: &CheckedFile<'_>, around: &Value, key: &str, pointer: &str, found: &mut Vec<Diagnostic>) {
    let entries = around.get(key).and_then(Value::as_array);
    for (index, entry) in entries.into_iter().flatten().enumerate() {
        let hint = "write one list entry per condition: `- name: {…}`";
        keyed(place, entry, &format!("{pointer}/{key}/{index}"), ("condition", hint), found);
    }
}

/// Checks that an action or condition has the form `name: {parameters}`.
fn keyed(
    place: &CheckedFile<'_>,
    value: &Value,
    pointer: &str,
    (what, hint): (&str, &str),
    found: &mut Vec<Diagnostic>,
) {
    if let Some(name) = value.as_str() {
        // Replaces the generic type error at the same position.
        let better =
            place.at_value(pointer, format!("the {what} `{name}` needs a map of parameters, even if it is empty"));
        found.retain(|one| one.span != better.span);
        found.push(better.hint(format!("write `{{{name}: {{}}}}`")));
    }
    let Some(fields) = value.as_object() else { return };
    if fields.len() != 1 {
        let message = match fields.len() {
            0 => format!("{what} is missing"),
            count => format!("expected one {what}, found {count}"),
        };
        found.push(place.at_value(pointer, message).hint(hint));
    }
    for (name, with) in fields {
        if with.is_null() {
            let message = format!("`{name}` needs its parameters");
            found.push(place.at_key(&child(pointer, name), message).hint(format!("write `{name}: {{}}`")));
        } else if !with.is_object() {
            let message = format!("the parameters of `{name}` must be a map");
            found.push(place.at_value(&child(pointer, name), message).hint(format!("write `{name}: {{…}}`")));
        }
    }
}
