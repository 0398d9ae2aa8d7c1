//! The fields of an action's output, which expressions read as `facts.NAME.FIELD` or `steps.ID.FIELD`.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde_json::Value;

/// The output field that is shown to the operator when a step finishes.
pub const SUMMARY_KEY: &str = "says";

/// How an action declares its output. `registry::list_outputs` returns the fields in both cases.
#[derive(Clone, Copy, Debug)]
pub enum OutputDeclaration {
    Listed(&'static [Output]),
    /// The schema of a fact's output struct.
    Derived(fn() -> Schema),
}

/// Nested types are inlined, so that each field states its own type.
pub(super) fn build_output_schema<T: JsonSchema>() -> Schema {
    let settings = SchemaSettings::default().for_serialize().with(|settings| settings.inline_subschemas = true);
    settings.into_generator().into_root_schema_for::<T>()
}

/// An output field. `runbooks check` rejects references to undeclared fields.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    pub name: &'static str,
    pub value_type: OutputType,
    /// The description for the runbook reference.
    pub doc: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputType {
    Text,
    Number,
    Bool,
    List,
    Object,
}

impl OutputType {
    /// The type of a field with this schema. An optional field has the type of its value.
    fn from_schema(field: &Value) -> Self {
        if let Some(variant) = field["anyOf"].get(0).or_else(|| field["oneOf"].get(0)) {
            return Self::from_schema(variant);
        }

        match field["type"].get(0).unwrap_or(&field["type"]).as_str() {
            Some("string") => Self::Text,
            Some("integer" | "number") => Self::Number,
            Some("boolean") => Self::Bool,
            Some("array") => Self::List,
            _ => Self::Object,
        }
    }
}

impl Output {
    pub const SUMMARY: Self = Self::text(SUMMARY_KEY, "A summary for the operator.");

    /// The field of an output struct that has this name and schema.
    pub fn from_schema(name: &'static str, field: &'static Value) -> Self {
        let doc = field["description"].as_str().unwrap_or_default();
        Self { name, value_type: OutputType::from_schema(field), doc }
    }

    pub const fn text(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Text, doc }
    }

    pub const fn number(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Number, doc }
    }

    pub const fn bool(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Bool, doc }
    }

    pub const fn list(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::List, doc }
    }

    pub const fn object(name: &'static str, doc: &'static str) -> Self {
        Self { name, value_type: OutputType::Object, doc }
    }
}
