//! Fields whose value may be known only after an earlier step.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

/// The key in a plan for the expression of a deferred value.
pub const DEFERRED_KEY: &str = "$late";

/// A value that is known when the plan is made, or that an earlier step will provide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Deferred<T> {
    Known(T),
    /// Text with slots such as `${{ joined/add@etcd-4#id }}`: the step's path, its host, the field of its output.
    Slot(String),
}

impl<T> Deferred<T> {
    /// The value; `None` until the run has reached the step.
    pub fn known(&self) -> Option<&T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Slot(_) => None,
        }
    }

    /// Describes the value in a plan: `backup b-1` if it is known, or `the new backup` if not.
    pub fn describe_as(&self, noun: &str) -> String
    where
        T: std::fmt::Display,
    {
        match self {
            Self::Known(value) => format!("{noun} {value}"),
            Self::Slot(text) => match split_slots(text).as_slice() {
                [Ok(_)] => format!("the new {noun}"),
                _ => format!("{noun} {}", show_slots(text)),
            },
        }
    }
}

impl Deferred<String> {
    /// The text; empty until the run has reached the step.
    pub fn known_text(&self) -> &str {
        self.known().map_or("", String::as_str)
    }
}

impl<T: std::fmt::Display> std::fmt::Display for Deferred<T> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Known(value) => value.fmt(out),
            Self::Slot(text) => out.write_str(&show_slots(text)),
        }
    }
}

/// A placeholder for an output field of an earlier step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slot {
    pub step: String,
    pub host: Option<String>,
    /// Dotted path into the output.
    pub field: String,
}

impl Slot {
    /// Formats the slot as `${{ step@host#field }}`.
    pub fn text(&self) -> String {
        let host = self.host.as_ref().map_or_default(|host| format!("@{host}"));
        format!("${{{{ {}{host}#{} }}}}", self.step, self.field)
    }

    fn parse(inner: &str) -> Option<Self> {
        let (place, field) = inner.trim().split_once('#')?;
        let (step, host) = match place.rsplit_once('@') {
            Some((step, host)) => (step.to_owned(), Some(host.to_owned())),
            None => (place.to_owned(), None),
        };
        Some(Self { step, host, field: field.to_owned() })
    }
}

/// Splits text into slots (`Ok`) and literal pieces (`Err`).
fn split_slots(text: &str) -> Vec<Result<Slot, String>> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(open) = rest.find("${{") {
        let Some(length) = rest[open..].find("}}") else { break };
        if open > 0 {
            found.push(Err(rest[..open].to_owned()));
        }
        let inner = &rest[open + 3..open + length];
        found.push(Slot::parse(inner).ok_or_else(|| rest[open..open + length + 2].to_owned()));
        rest = &rest[open + length + 2..];
    }
    if !rest.is_empty() {
        found.push(Err(rest.to_owned()));
    }
    found
}

fn show_slots(text: &str) -> String {
    let show = |piece: &Result<Slot, String>| match piece {
        Ok(slot) => format!("<{}>", slot.field.replace(['_', '.'], " ")),
        Err(literal) => literal.clone(),
    };
    split_slots(text).iter().map(show).collect()
}

/// Replaces every `{"$late": …}` inside `value`. `output` returns the value of a slot; `None` is an error.
pub fn resolve_slots(value: &Value, output: &dyn Fn(&Slot) -> Option<Value>) -> Result<Value, String> {
    match value {
        Value::Object(object) => match object.get(DEFERRED_KEY).and_then(Value::as_str) {
            Some(text) => resolve_text(text, output),
            None => object
                .iter()
                .map(|(key, inner)| Ok((key.clone(), resolve_slots(inner, output)?)))
                .collect::<Result<_, _>>()
                .map(Value::Object),
        },
        Value::Array(items) => {
            items.iter().map(|item| resolve_slots(item, output)).collect::<Result<_, _>>().map(Value::Array)
        }
        plain => Ok(plain.clone()),
    }
}

fn resolve_text(text: &str, output: &dyn Fn(&Slot) -> Option<Value>) -> Result<Value, String> {
    let pieces = split_slots(text);
    let get = |slot: &Slot| output(slot).ok_or_else(|| format!("step {} has no output `{}`", slot.step, slot.field));
    if let [Ok(slot)] = pieces.as_slice() {
        return get(slot);
    }
    let mut resolved = String::new();
    for piece in &pieces {
        match piece {
            Err(literal) => resolved.push_str(literal),
            Ok(slot) => match get(slot)? {
                Value::String(text) => resolved.push_str(&text),
                other => resolved.push_str(&other.to_string()),
            },
        }
    }
    Ok(Value::String(resolved))
}

impl<T: Serialize> Serialize for Deferred<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Known(value) => value.serialize(serializer),
            Self::Slot(expression) => json!({ DEFERRED_KEY: expression }).serialize(serializer),
        }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Deferred<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        match value.get(DEFERRED_KEY).and_then(Value::as_str) {
            Some(expression) => Ok(Self::Slot(expression.to_owned())),
            None => serde_json::from_value(value).map(Self::Known).map_err(serde::de::Error::custom),
        }
    }
}

impl<T: schemars::JsonSchema> schemars::JsonSchema for Deferred<T> {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        format!("Deferred_{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let mut schema = T::json_schema(generator);
        schema.insert("x-late".to_owned(), Value::Bool(true));
        schema
    }

    fn inline_schema() -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Deferred, Slot, resolve_slots};

    #[test]
    fn a_single_slot_keeps_its_type_and_text_around_slots_is_kept() {
        let slot = Slot { step: "a/add".to_owned(), host: Some("h1".to_owned()), field: "id".to_owned() };
        let parameters =
            json!({ "id": { "$late": slot.text() }, "path": { "$late": format!("/x/{}.db", slot.text()) } });
        let output = |wanted: &Slot| (wanted == &slot).then(|| json!("8e9e05c52164694d"));
        let filled = resolve_slots(&parameters, &output).unwrap();
        assert_eq!(filled, json!({ "id": "8e9e05c52164694d", "path": "/x/8e9e05c52164694d.db" }));
        assert!(resolve_slots(&parameters, &|_| None).unwrap_err().contains("a/add"));
    }

    #[test]
    fn a_deferred_value_is_shown_without_its_step() {
        let slot = Slot { step: "grow[b]/add".to_owned(), host: None, field: "id".to_owned() };
        let late: Deferred<String> = Deferred::Slot(slot.text());
        assert_eq!(late.to_string(), "<id>");
        assert_eq!(late.describe_as("member"), "the new member");
        assert_eq!(Deferred::Known("b-1".to_owned()).describe_as("backup"), "backup b-1");
    }
}
