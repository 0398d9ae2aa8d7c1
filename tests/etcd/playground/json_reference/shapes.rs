//! The keys and types that were seen in JSON documents.

use std::collections::BTreeMap;

use serde_json::Value;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Shape {
    /// Only `null` was seen.
    #[default]
    Unknown,
    Scalar(&'static str),
    List(Box<Shape>),
    /// The keys, in the order in which they were first seen.
    Object(Vec<(String, Shape)>),
    /// A nested document, with the name of its format.
    Document(String),
}

/// The shape of each format, by a name such as `health/v1`.
#[derive(Default)]
pub(super) struct Shapes(pub(super) BTreeMap<String, Shape>);

fn format_of(value: &Value) -> Option<&str> {
    value.get("schema")?.as_str()?.strip_prefix("etcdops/")
}

impl Shapes {
    pub(super) fn add_document(&mut self, document: &Value) {
        let name = format_of(document).unwrap_or_else(|| panic!("no schema: {document}")).to_owned();
        let mut shape = self.0.remove(&name).unwrap_or_default();
        self.merge_keys(&mut shape, document);
        self.0.insert(name, shape);
    }

    fn merge(&mut self, shape: &mut Shape, value: &Value) {
        if let Some(name) = format_of(value) {
            *shape = Shape::Document(name.to_owned());
            return self.add_document(value);
        }

        match value {
            Value::Null => {}
            Value::Bool(_) => *shape = Shape::Scalar("boolean"),
            Value::Number(_) => *shape = Shape::Scalar("number"),
            Value::String(_) => *shape = Shape::Scalar("string"),
            Value::Object(_) => self.merge_keys(shape, value),
            Value::Array(items) => {
                let mut item_shape = if let Shape::List(known) = shape { (**known).clone() } else { Shape::Unknown };
                for item in items {
                    self.merge(&mut item_shape, item);
                }
                *shape = Shape::List(Box::new(item_shape));
            }
        }
    }

    fn merge_keys(&mut self, shape: &mut Shape, object: &Value) {
        let mut keys = if let Shape::Object(known) = std::mem::take(shape) { known } else { Vec::new() };
        for (key, value) in object.as_object().unwrap() {
            let index = keys.iter().position(|(known, _)| known == key).unwrap_or_else(|| {
                keys.push((key.clone(), Shape::Unknown));
                keys.len() - 1
            });
            self.merge(&mut keys[index].1, value);
        }
        *shape = Shape::Object(keys);
    }
}
