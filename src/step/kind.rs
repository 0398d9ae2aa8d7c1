//! How an action is declared: its name, parameters and output.

use schemars::{JsonSchema, Schema, schema_for};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::output::build_output_schema;
use super::supplied::build_schema;
use super::{Action, Fact, Output, OutputDeclaration};

/// A kind of action, as it appears to authors of runbooks.
pub struct ActionKind {
    pub name: &'static str,
    /// Needs `hosts:` in the step.
    pub on_hosts: bool,
    /// Allowed under `hold:`.
    pub is_holdable: bool,
    /// The success of its phase does not imply its result, so the result is printed.
    pub is_output_shown: bool,
    pub schema: fn() -> Schema,
    pub output: OutputDeclaration,
    pub(crate) build: fn(&Value) -> Result<Box<dyn Action>, String>,
}

impl ActionKind {
    /// An action on the cluster as a whole.
    pub const fn new<T: Action + DeserializeOwned + JsonSchema + 'static>(name: &'static str) -> Self {
        Self {
            name,
            on_hosts: false,
            is_holdable: false,
            is_output_shown: false,
            schema: build_schema::<T>,
            output: OutputDeclaration::Listed(&[]),
            build: |with| parse_parameters::<T>(with).map(|action| Box::new(action) as Box<dyn Action>),
        }
    }

    /// An action on the hosts of its step.
    pub const fn on_hosts<T: Action + DeserializeOwned + JsonSchema + 'static>(name: &'static str) -> Self {
        Self { on_hosts: true, ..Self::new::<T>(name) }
    }

    /// A fact about the cluster as a whole.
    pub const fn fact<T: Fact + DeserializeOwned + JsonSchema + 'static>(name: &'static str) -> Self {
        Self { output: OutputDeclaration::Derived(build_output_schema::<T::Output>), ..Self::new::<T>(name) }
    }

    /// A fact about each of its `hosts`.
    pub const fn fact_on_hosts<T: Fact + DeserializeOwned + JsonSchema + 'static>(name: &'static str) -> Self {
        Self { on_hosts: true, ..Self::fact::<T>(name) }
    }

    /// Declares the output fields of an action that is not a fact.
    #[must_use]
    pub const fn with_outputs(self, fields: &'static [Output]) -> Self {
        Self { output: OutputDeclaration::Listed(fields), ..self }
    }

    /// Allows it under `hold:`.
    #[must_use]
    pub const fn holdable(self) -> Self {
        Self { is_holdable: true, ..self }
    }

    /// Prints its result below its phase.
    #[must_use]
    pub const fn shows_output(self) -> Self {
        Self { is_output_shown: true, ..self }
    }

    /// The description for the runbook reference.
    pub fn doc(&self) -> String {
        description(&(self.schema)())
    }
}

/// The doc comment of a type, on one line.
pub(crate) fn description(schema: &Schema) -> String {
    schema.get("description").and_then(Value::as_str).unwrap_or_default().replace('\n', " ")
}

/// Deserializes the parameters of an action or condition.
pub(crate) fn parse_parameters<T: DeserializeOwned + JsonSchema>(given: &Value) -> Result<T, String> {
    let with = if given.is_null() { Value::Object(serde_json::Map::new()) } else { given.clone() };
    let error = match serde_json::from_value(with) {
        Ok(parameters) => return Ok(parameters),
        Err(error) => error,
    };

    let mut with = given.clone();
    let schema = schema_for!(T).to_value();
    coerce_to_strings(&mut with, &schema, &schema);
    serde_json::from_value(with).map_err(|_| describe_parameter_error(&error, given))
}

fn describe_parameter_error(error: &serde_json::Error, given: &Value) -> String {
    let reason = error.to_string();
    let missing = reason.starts_with("invalid type: null").then(|| describe_null_parameters(given));
    missing.flatten().unwrap_or(reason)
}

/// Converts numbers and booleans to strings where the schema requires a string. An expression may yield a number, such
/// as a quota in bytes.
fn coerce_to_strings(value: &mut Value, schema: &Value, root: &Value) {
    let target = schema.get("$ref").and_then(Value::as_str).and_then(|to| root.pointer(to.trim_start_matches('#')));
    let schema = target.unwrap_or(schema);

    let is_text = match schema.get("type") {
        Some(Value::Array(types)) => types.iter().all(|of| of == "string" || of == "null"),
        one => one.is_some_and(|one| one == "string"),
    };

    match value {
        Value::Number(_) | Value::Bool(_) if is_text => *value = Value::String(value.to_string()),
        Value::Array(items) => {
            let of = schema.get("items").unwrap_or(&Value::Null);
            for item in items {
                coerce_to_strings(item, of, root);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                let known = schema.get("properties").and_then(|known| known.get(name));
                let of = known.or_else(|| schema.get("additionalProperties"));
                coerce_to_strings(field, of.unwrap_or(&Value::Null), root);
            }
        }
        _ => {}
    }
}

/// A message about the parameters whose expressions have no value.
fn describe_null_parameters(given: &Value) -> Option<String> {
    let missing = given.as_object()?.iter().filter(|(_, value)| value.is_null());
    let names: Vec<String> = missing.map(|(name, _)| format!("`{name}`")).collect();
    (!names.is_empty()).then(|| format!("nothing is known for {}", names.join(", ")))
}
