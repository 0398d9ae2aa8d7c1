//! Links a `local.run` call to the step that defines it, and rebuilds a stored call from that step.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::is_local_run;
use super::literals::{VARIABLE_PARAMETERS, has_expression};
use crate::step::Invocation;
use crate::step::deferred::DEFERRED_KEY;

const SOURCE_KEY: &str = "defined_in";
const LITERAL_KEY: &str = "literal_env";
const DISABLED_KEY: &str = "disabled";

/// The step that defines a local command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepSource {
    /// The name of the runbook, or the absolute path of a file that was named on the command line.
    pub runbook: String,
    /// The ID of the step.
    pub step: String,
}

/// Adds the source and the names of the literal variables to the parameters of a step, from where they reach the plan.
pub fn set_source(with: &mut Value, source: &StepSource) {
    let variables = with.get("env").and_then(Value::as_object).into_iter().flatten();
    let literal: Vec<&String> = variables.filter(|(_, value)| !has_expression(value)).map(|(name, _)| name).collect();
    let literal = json!(literal);

    if let Value::Object(parameters) = with {
        parameters.insert(SOURCE_KEY.to_owned(), json!(source));
        parameters.insert(LITERAL_KEY.to_owned(), literal);
    }
}

pub fn read_source(with: &Value) -> Option<StepSource> {
    StepSource::deserialize(with.get(SOURCE_KEY)?).ok()
}

/// The parameters as the runbook has written them.
pub fn remove_source(with: &Value) -> Value {
    remove_key(&remove_key(with, SOURCE_KEY), LITERAL_KEY)
}

/// Makes a local command fail with this reason instead of running. Other actions are left alone.
pub fn disable(call: &mut Invocation, reason: &str) {
    if !is_local_run(&call.name) {
        return;
    }

    let mut parameters = call.with.as_object().cloned().unwrap_or_default();
    // A slot at this level would replace all parameters with an output from the journal.
    parameters.remove(DEFERRED_KEY);
    parameters.insert(DISABLED_KEY.to_owned(), Value::from(reason));
    call.with = Value::Object(parameters);
}

/// The call as it is stored. Whether it can run depends on the machine that reads it.
///
/// Journals are copied to the hosts, so literal values are left out. The runbook supplies them again.
pub fn to_stored_form(call: &Invocation) -> Invocation {
    let mut with = remove_key(&remove_key(&call.with, DISABLED_KEY), LITERAL_KEY);

    let literal = call.with.get(LITERAL_KEY).and_then(Value::as_array);
    if let Some((variables, literal)) = with.get_mut("env").and_then(Value::as_object_mut).zip(literal) {
        variables.retain(|name, _| !literal.iter().any(|omitted| omitted == name));
    }
    Invocation { name: call.name.clone(), with }
}

/// Returns the parameters of the local step, with the stored value for each variable that has an expression.
///
/// # Errors
/// The name of such a variable for which no value is stored.
pub fn merge_stored_values(local: &Value, stored: &Value) -> Result<Value, String> {
    let mut merged = local.clone();
    for parameter in VARIABLE_PARAMETERS {
        let variables = merged.get_mut(parameter).and_then(Value::as_object_mut);
        for (name, value) in variables.into_iter().flat_map(Map::iter_mut) {
            if has_expression(value) {
                let stored_value = stored.get(parameter).and_then(|variables| variables.get(name));
                value.clone_from(stored_value.ok_or_else(|| name.clone())?);
            }
        }
    }
    Ok(merged)
}

fn remove_key(with: &Value, key: &str) -> Value {
    let mut with = with.clone();
    if let Value::Object(parameters) = &mut with {
        parameters.retain(|name, _| name != key);
    }
    with
}
