//! Entities are hosts, members and backups, which expressions can use both as objects and as names.

use serde_json::{Map, Value};

/// The hidden field with the name of an object.
pub(super) const STANDS_FOR: &str = "$is";

/// Creates an object that becomes `name` where text is expected. A member uses its ID, or its host until it has an ID.
pub fn entity(stands_for: &str, mut fields: Map<String, Value>) -> Value {
    fields.insert(STANDS_FOR.to_owned(), Value::String(stands_for.to_owned()));
    Value::Object(fields)
}

/// Recursively replaces each entity with its name.
pub fn plain(value: Value) -> Value {
    match value {
        Value::Object(mut fields) => match fields.get_mut(STANDS_FOR).map(Value::take) {
            Some(text) => text,
            None => Value::Object(fields.into_iter().map(|(name, value)| (name, plain(value))).collect()),
        },
        Value::Array(items) => Value::Array(items.into_iter().map(plain).collect()),
        other => other,
    }
}

/// Like [`collapse_entities`], for a borrowed value. Returns `None` for other objects, because the expression engine
/// determines the order of their fields.
pub fn plain_of(value: &Value) -> Option<Value> {
    match value {
        Value::Object(fields) => fields.get(STANDS_FOR).cloned(),
        Value::Array(items) => items.iter().map(plain_of).collect::<Option<_>>().map(Value::Array),
        other => Some(other.clone()),
    }
}
