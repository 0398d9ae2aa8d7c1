//! Compares values with their declared types. The planner's tests use this too.

use serde_json::{Value, json};

use super::tables::RUN;
use super::values::NAME_KEY;
use super::{Type, collapse_entities, make_entity};

/// Lists the fields that are missing, undeclared or of the wrong type.
pub(crate) fn find_type_mismatches(value: &Value, ty: Type, path: &str) -> Vec<String> {
    if value.is_null() {
        return Vec::new();
    }
    if let Type::List(item) = ty {
        let Some(items) = value.as_array() else {
            return vec![format!("{path} is not a list")];
        };
        return items.iter().flat_map(|value| find_type_mismatches(value, *item, &format!("{path}[]"))).collect();
    }
    let fields = match ty.fields() {
        Some(fields) if !fields.is_empty() => fields,
        _ => {
            let fits = match ty {
                Type::Text => value.is_string(),
                Type::Number => value.is_number(),
                Type::Bool => value.is_boolean(),
                _ => true,
            };
            return if fits { Vec::new() } else { vec![format!("{path} is not {}", ty.description())] };
        }
    };
    let Some(object) = value.as_object() else {
        return vec![format!("{path} is not an object")];
    };
    let mut found: Vec<String> = object
        .keys()
        .filter(|name| *name != NAME_KEY && fields.iter().all(|field| field.name != name.as_str()))
        .map(|name| format!("{path}.{name} is not in the table"))
        .collect();
    for field in fields {
        let below = format!("{path}.{}", field.name);
        match object.get(field.name) {
            None => found.push(format!("{below} is missing")),
            Some(value) => found.extend(find_type_mismatches(value, field.ty, &below)),
        }
    }
    found
}

#[test]
fn entities_collapse_to_their_names() {
    let host = make_entity("etcd-1", json!({"name": "etcd-1", "up": true}).as_object().unwrap().clone());
    assert_eq!(collapse_entities(json!({"of": [host, "etcd-2"]})), json!({"of": ["etcd-1", "etcd-2"]}));
}

#[test]
fn differences_are_found_at_any_depth() {
    let run = json!({"id": 5, "who": "x"});
    assert_eq!(
        find_type_mismatches(&run, Type::Fields(RUN), "run"),
        [
            "run.who is not in the table",
            "run.id is not text",
            "run.given is missing",
            "run.dead is missing",
            "run.dead_quorum is missing"
        ]
    );
}
