//! Compares values with their declared types. The planner's tests use this too.

use serde_json::{Value, json};

use super::tables::RUN;
use super::values::STANDS_FOR;
use super::{Type, entity, plain};

/// Lists the fields that are missing, undeclared or of the wrong type.
pub(crate) fn differences(value: &Value, of: Type, path: &str) -> Vec<String> {
    if value.is_null() {
        return Vec::new();
    }
    if let Type::List(item) = of {
        let Some(items) = value.as_array() else {
            return vec![format!("{path} is not a list")];
        };
        return items.iter().flat_map(|value| differences(value, *item, &format!("{path}[]"))).collect();
    }
    let fields = match of.fields() {
        Some(fields) if !fields.is_empty() => fields,
        _ => {
            let fits = match of {
                Type::Text => value.is_string(),
                Type::Number => value.is_number(),
                Type::Bool => value.is_boolean(),
                _ => true,
            };
            return if fits { Vec::new() } else { vec![format!("{path} is not {}", of.description())] };
        }
    };
    let Some(object) = value.as_object() else {
        return vec![format!("{path} is not an object")];
    };
    let mut found: Vec<String> = object
        .keys()
        .filter(|name| *name != STANDS_FOR && fields.iter().all(|field| field.name != name.as_str()))
        .map(|name| format!("{path}.{name} is not in the table"))
        .collect();
    for field in fields {
        let below = format!("{path}.{}", field.name);
        match object.get(field.name) {
            None => found.push(format!("{below} is missing")),
            Some(value) => found.extend(differences(value, field.of, &below)),
        }
    }
    found
}

#[test]
fn entities_stand_for_their_names() {
    let host = entity("etcd-1", json!({"name": "etcd-1", "up": true}).as_object().unwrap().clone());
    assert_eq!(plain(json!({"of": [host, "etcd-2"]})), json!({"of": ["etcd-1", "etcd-2"]}));
}

#[test]
fn differences_are_found_at_any_depth() {
    let run = json!({"id": 5, "who": "x"});
    assert_eq!(
        differences(&run, Type::Fields(RUN), "run"),
        ["run.who is not in the table", "run.id is not text", "run.dead is missing", "run.dead_quorum is missing"]
    );
}
