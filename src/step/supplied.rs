//! Parameters that the planner supplies if a runbook omits them.
//!
//! Such a parameter is marked with `#[schemars(extend("x-supplied" = "EXPRESSION"))]`. It stays required in Rust, so
//! that a stored invocation is complete. Never mark a parameter that was released as optional, because that changes the
//! meaning of the runbooks that omit it.

use schemars::{JsonSchema, Schema, schema_for};
use serde_json::Value;

const MARK: &str = "x-supplied";

/// The expression that the planner evaluates for the parameter with this schema.
pub fn find_expression(parameter: &Value) -> Option<&str> {
    parameter.get(MARK)?.as_str()
}

/// The schema of an action or condition for authors of runbooks, to whom supplied parameters are optional.
pub(super) fn build_schema<T: JsonSchema>() -> Schema {
    make_supplied_optional(schema_for!(T))
}

fn make_supplied_optional(mut schema: Schema) -> Schema {
    let mut supplied = Vec::new();
    for (name, parameter) in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
        let Some(expression) = find_expression(parameter) else { continue };
        let description = parameter["description"].as_str().unwrap_or_default();
        parameter["description"] = format!("{description} Default: `{expression}`.").into();
        supplied.push(Value::from(name.as_str()));
    }

    if let Some(required) = schema.get_mut("required").and_then(Value::as_array_mut) {
        required.retain(|name| !supplied.contains(name));
    }
    schema
}
