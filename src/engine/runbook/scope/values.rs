//! Values that can be used as a name.

use serde_json::{Map, Value};

/// The hidden field with the name of an object.
pub(super) const STANDS_FOR: &str = "$is";

/// An object with fields that can also be used as a text: a host or a backup as its name, a member as its ID (or host, before it has an
/// ID).
pub fn entity(stands_for: &str, mut fields: Map<String, Value>) -> Value {
    fields.insert(STANDS_FOR.to_owned(), Value::String(stands_for.to_owned()));
    Value::Object(fields)
}

/// A computed value as a field gets it: each entity becomes its text.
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

/// The same for a value that stays in place. `None`: it has fields, which the engine orders.
pub fn plain_of(value: &Value) -> Option<Value> {
    match value {
        Value::Object(fields) => fields.get(STANDS_FOR).cloned(),
        Value::Array(items) => items.iter().map(plain_of).collect::<Option<_>>().map(Value::Array),
        other => Some(other.clone()),
    }
}
