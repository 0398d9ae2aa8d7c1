//! The JSON Schema of runbooks, with the parameters of every action and condition: for editors.

use serde_json::{Map, Value, json};

use super::public::{PUBLIC, Section};
use super::shape::is_size;
use super::types::Runbook;
use crate::base::sort::StableSort;
use crate::engine::registry::{ACTIONS, CONDITIONS};

/// The schema of a whole file.
pub fn json_schema() -> Value {
    let mut schema = schemars::schema_for!(Runbook).to_value();
    let mut definitions = schema.get_mut("$defs").and_then(Value::as_object_mut).map_or_default(std::mem::take);

    for kind in ACTIONS.iter() {
        let key = format!("action.{}", kind.name);
        add_definition(&key, kind.doc(), (kind.schema)().to_value(), &mut definitions);
        mark_internal_names(&mut definitions[&key], kind.name, &PUBLIC.actions);
    }
    for kind in CONDITIONS {
        let key = format!("condition.{}", kind.name);
        add_definition(&key, kind.doc(), (kind.schema)().to_value(), &mut definitions);
        mark_internal_names(&mut definitions[&key], kind.name, &PUBLIC.conditions);
    }

    let actions = ACTIONS.iter().map(|kind| kind.name);
    let holds = ACTIONS.iter().filter(|kind| kind.is_holdable).map(|kind| kind.name);
    let conditions = CONDITIONS.iter().map(|kind| kind.name);
    definitions.insert("action".to_owned(), build_single_key_schema("action", actions, &PUBLIC.actions));
    definitions.insert("hold".to_owned(), build_single_key_schema("action", holds, &PUBLIC.actions));
    definitions.insert("condition".to_owned(), build_single_key_schema("condition", conditions, &PUBLIC.conditions));

    let part =
        json!({"type": "object", "propertyNames": {"pattern": "^parts/"}, "minProperties": 1, "maxProperties": 1});
    definitions.insert("requirement".to_owned(), json!({"anyOf": [{"$ref": "#/$defs/condition"}, part]}));
    definitions.insert("expression".to_owned(), json!({"type": "string", "pattern": "\\$\\{\\{"}));

    link_definitions(&mut definitions);
    if let Some(fields) = schema.as_object_mut() {
        fields.insert("title".to_owned(), json!("etcdops runbook"));
        fields.insert("$defs".to_owned(), Value::Object(definitions));
        set_ref(&mut schema, "/properties/requires/items", "requirement");
    }
    schema
}

/// Inserts the actions and conditions into the schema, in which the Rust types say only "an object with one key".
fn link_definitions(definitions: &mut Map<String, Value>) {
    if let Some(fact) = definitions.get_mut("Fact") {
        set_ref(fact, "/properties/do", "action");
    }
    if let Some(also) = definitions.get_mut("AlsoHold") {
        set_ref(also, "/properties/hold", "hold");
    }
    let Some(step) = definitions.get_mut("Step") else {
        return;
    };
    set_ref(step, "/properties/do", "action");
    set_ref(step, "/properties/hold", "hold");
    for list in ["guard", "done_when", "expect"] {
        set_ref(step, &format!("/properties/{list}/items"), "condition");
    }
    if let Some(fields) = step.as_object_mut() {
        let one_of = ["do", "include", "steps"].map(|key| json!({"required": [key]}));
        fields.insert("oneOf".to_owned(), json!(one_of));
    }
}

fn set_ref(schema: &mut Value, pointer: &str, definition: &str) {
    let Some(place) = schema.pointer_mut(pointer) else {
        return;
    };
    let mut reference = json!({"$ref": format!("#/$defs/{definition}")});
    if let (Some(doc), Some(fields)) = (place.get("description"), reference.as_object_mut()) {
        fields.insert("description".to_owned(), doc.clone());
    }
    *place = reference;
}

/// The schema of an object whose only key is one of `names`, with that entry's parameters as the value. The public
/// names come first.
fn build_single_key_schema(what: &str, names: impl Iterator<Item = &'static str>, public: &Section) -> Value {
    let mut names: Vec<&str> = names.collect();
    names.stable_sort_by_key(|name| !public.has(name));

    let references = names.into_iter().map(|name| (name.to_owned(), json!({"$ref": format!("#/$defs/{what}.{name}")})));
    let properties: Map<String, Value> = references.collect();
    json!({
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
        "minProperties": 1,
        "maxProperties": 1,
    })
}

/// Moves a schema and its nested `$defs` into the top-level definitions.
fn add_definition(prefix: &str, doc: String, mut schema: Value, definitions: &mut Map<String, Value>) {
    let inner = schema.get_mut("$defs").and_then(Value::as_object_mut).map(std::mem::take);
    for (name, mut definition) in inner.unwrap_or_default() {
        prefix_refs(&mut definition, prefix);
        allow_expressions(&mut definition);
        definitions.insert(format!("{prefix}.{name}"), definition);
    }
    prefix_refs(&mut schema, prefix);
    allow_expressions(&mut schema);
    if let Some(fields) = schema.as_object_mut() {
        for name in ["$schema", "$defs", "title"] {
            fields.remove(name);
        }
        fields.insert("description".to_owned(), Value::String(doc));
    }
    definitions.insert(prefix.to_owned(), schema);
}

/// Marks an internal action or condition. In a public one, marks the internal parameters and moves them to the end.
fn mark_internal_names(definition: &mut Value, name: &str, public: &Section) {
    if !public.has(name) {
        mark_as_internal(definition);
        return;
    }
    let Some(properties) = definition.get_mut("properties").and_then(Value::as_object_mut) else {
        return;
    };

    let mut internal = Map::new();
    for (parameter, mut property) in std::mem::take(properties) {
        if public.has_key(name, &parameter) {
            properties.insert(parameter, property);
        } else {
            mark_as_internal(&mut property);
            internal.insert(parameter, property);
        }
    }
    properties.extend(internal);
}

/// Editors show the description. The keyword is for scripts.
fn mark_as_internal(schema: &mut Value) {
    let Some(fields) = schema.as_object_mut() else { return };

    let doc = fields.get("description").and_then(Value::as_str).unwrap_or_default();
    let description = format!("Internal: it can change in any release. {doc}");
    fields.insert("description".to_owned(), json!(description.trim_end()));
    fields.insert("x-internal".to_owned(), json!(true));
}

/// Rewrites each `$ref` to point to the moved definition.
fn prefix_refs(schema: &mut Value, prefix: &str) {
    match schema {
        Value::Object(fields) => {
            for (name, field) in fields {
                match field {
                    Value::String(to) if name == "$ref" => *to = to.replace("#/$defs/", &format!("#/$defs/{prefix}.")),
                    other => prefix_refs(other, prefix),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| prefix_refs(item, prefix)),
        _ => {}
    }
}

/// A parameter that is not plain text may also be an expression.
fn allow_expressions(schema: &mut Value) {
    let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) else {
        return;
    };
    for property in properties.values_mut() {
        let is_plain_text = property.get("type").and_then(Value::as_str) == Some("string")
            && property.get("pattern").is_none()
            && property.get("enum").is_none();
        if is_plain_text {
            continue;
        }
        let doc = property.get("description").cloned();
        let size = is_size(property).then(|| json!({"type": "string", "pattern": "^[0-9.]+ ?([KMGT]iB?|[kKMGT]?B)$"}));
        let forms: Vec<Value> =
            [property.take(), json!({"$ref": "#/$defs/expression"})].into_iter().chain(size).collect();
        let mut either = json!({"anyOf": forms});
        if let (Some(doc), Some(fields)) = (doc, either.as_object_mut()) {
            fields.insert("description".to_owned(), doc);
        }
        *property = either;
    }
}
