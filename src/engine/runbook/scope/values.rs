//! Entities are hosts, members and backups, which expressions can use both as objects and as names.

use serde_json::{Map, Value};

/// The hidden field with the name of an object.
pub(super) const NAME_KEY: &str = "$is";

/// Creates an object that becomes `name` where text is expected. A member uses its ID, or its host until it has an ID.
pub fn make_entity(name: &str, mut fields: Map<String, Value>) -> Value {
    fields.insert(NAME_KEY.to_owned(), Value::String(name.to_owned()));
    Value::Object(fields)
}

/// Recursively replaces each entity with its name.
pub fn collapse_entities(value: Value) -> Value {
    match value {
        Value::Object(mut fields) => match fields.get_mut(NAME_KEY).map(Value::take) {
            Some(text) => text,
            None => Value::Object(fields.into_iter().map(|(name, value)| (name, collapse_entities(value))).collect()),
        },
        Value::Array(items) => Value::Array(items.into_iter().map(collapse_entities).collect()),
        other => other,
    }
}

/// Like [`collapse_entities`], for a borrowed value. Returns `None` for other objects, because the expression engine
/// determines the order of their fields.
pub fn try_collapse_entities(value: &Value) -> Option<Value> {
    match value {
        Value::Object(fields) => fields.get(NAME_KEY).cloned(),
        Value::Array(items) => items.iter().map(try_collapse_entities).collect::<Option<_>>().map(Value::Array),
        other => Some(other.clone()),
    }
}
