//! Parses a runbook, and reports all structural errors at once.

use std::sync::LazyLock;

use serde_json::Value;

use super::document::{CheckedFile, Document, child_pointer};
use super::embedded::is_part;
use super::shape::{TemplateType, validate_value};
use super::types::Runbook;
use crate::base::sort::StableSort;
use crate::base::yaml::{self, Diagnostic, Positions, SourceFile};

/// Validates only the structure. The `check` module resolves names and expressions.
pub fn parse_runbook(source: SourceFile) -> Result<Document, Vec<Diagnostic>> {
    let positions = Positions::parse(&source).map_err(|found| vec![*found])?;
    let mut found = positions.diagnostics().to_vec();
    let file = CheckedFile { source: &source, positions: &positions };
    match serde_yaml::from_str::<Value>(&source.text) {
        Ok(tree) => {
            let mut literal = |_: &str, _: &str, _: bool| TemplateType::Literal;
            found.extend(validate_value(&file, &tree, &SCHEMA, "", "key", &mut literal));
            for (name, fact) in tree.get("facts").and_then(Value::as_object).into_iter().flatten() {
                check_action(&file, fact, "do", &child_pointer("/facts", name), &mut found);
            }
            check_conditions(&file, &tree, "requires", "", &mut found);
            check_steps(&file, &tree, "", &mut found);
        }
        Err(_) if !found.is_empty() => {}
        Err(_) => found = yaml::parse::<Value>(&source).err().unwrap_or_default(),
    }
    if !found.is_empty() {
        found.stable_sort_by_key(|one| one.span.start);
        return Err(found);
    }
    let runbook: Runbook = yaml::parse(&source)?;
    Ok(Document { runbook, source, positions })
}

static SCHEMA: LazyLock<Value> = LazyLock::new(|| schemars::schema_for!(Runbook).to_value());

/// Checks that each step has exactly one of `do`, `include` and `steps`.
fn check_steps(file: &CheckedFile<'_>, parent: &Value, pointer: &str, found: &mut Vec<Diagnostic>) {
    let Some(all) = parent.get("steps").and_then(Value::as_array) else {
        return;
    };
    let pointer = child_pointer(pointer, "steps");

    // A part may consist of conditions.
    if all.is_empty() && !is_part(&file.source.name) {
        found.push(file.at_key(&pointer, "this runbook has no steps").hint("a runbook or group has at least one step"));
    }

    for (index, step) in all.iter().enumerate() {
        let below = child_pointer(&pointer, &index.to_string());
        let Some(fields) = step.as_object() else { continue };

        let kinds: Vec<&str> = ["do", "include", "steps"].into_iter().filter(|key| fields.contains_key(*key)).collect();
        match kinds.as_slice() {
            [] => {
                let hint = "give it one of `do:` (an action), `include:` (a runbook) or `steps:` (a group)";
                found.push(file.at_value(&below, "the step does nothing").hint(hint));
            }
            [_] => {}
            [_, second, ..] => {
                let message = format!("a step cannot have both `{}`", kinds.join("` and `"));
                let hint = "split it into separate steps under `steps:`";
                found.push(file.at_key(&child_pointer(&below, second), message).hint(hint));
            }
        }

        for key in ["do", "hold"] {
            check_action(file, step, key, &below, found);
        }
        if let Some(also) = fields.get("also") {
            check_action(file, also, "hold", &child_pointer(&below, "also"), found);
        }
        for key in ["guard", "done_when", "expect"] {
            check_conditions(file, step, key, &below, found);
        }

        check_steps(file, step, &below, found);
    }
}

fn check_action(file: &CheckedFile<'_>, parent: &Value, key: &str, pointer: &str, found: &mut Vec<Diagnostic>) {
    if let Some(action) = parent.get(key) {
        let hint = "write `name: {parameters}`, for example `service.stop: {}`";
        check_entry(file, action, &child_pointer(pointer, key), "action", hint, found);
    }
}

fn check_conditions(file: &CheckedFile<'_>, parent: &Value, key: &str, pointer: &str, found: &mut Vec<Diagnostic>) {
    let entries = parent.get(key).and_then(Value::as_array);
    for (index, entry) in entries.into_iter().flatten().enumerate() {
        let hint = "write one list entry per condition: `- name: {…}`";
        check_entry(file, entry, &format!("{pointer}/{key}/{index}"), "condition", hint, found);
    }
}

/// Checks that an action or condition has the form `name: {parameters}`.
fn check_entry(
    file: &CheckedFile<'_>,
    value: &Value,
    pointer: &str,
    what: &str,
    hint: &str,
    found: &mut Vec<Diagnostic>,
) {
    if let Some(name) = value.as_str() {
        // Replaces the generic type error at the same position.
        let better =
            file.at_value(pointer, format!("the {what} `{name}` needs a map of parameters, even if it is empty"));
        found.retain(|one| one.span != better.span);
        found.push(better.hint(format!("write `{{{name}: {{}}}}`")));
    }

    let Some(fields) = value.as_object() else { return };
    if fields.len() != 1 {
        let message = match fields.len() {
            0 => format!("{what} is missing"),
            count => format!("expected one {what}, found {count}"),
        };
        found.push(file.at_value(pointer, message).hint(hint));
    }

    for (name, with) in fields {
        if with.is_null() {
            let message = format!("`{name}` needs its parameters");
            found.push(file.at_key(&child_pointer(pointer, name), message).hint(format!("write `{name}: {{}}`")));
        } else if !with.is_object() {
            let message = format!("the parameters of `{name}` must be a map");
            found.push(file.at_value(&child_pointer(pointer, name), message).hint(format!("write `{name}: {{…}}`")));
        }
    }
}
