//! Generates the reference of actions and conditions from their Rust types.

use schemars::Schema;
use serde::Serialize;
use serde_json::Value;

use super::scope::Type;
use super::shape::{describe_json_type, fixed_texts, is_size, is_span};
use crate::engine::registry::{ACTIONS, CONDITIONS};
use crate::step::condition::kind::ConditionKind;
use crate::step::kind::ActionKind;
use crate::step::{Output, OutputType};

/// One action or condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReferencePage {
    pub name: &'static str,
    /// `action` or `condition`.
    pub sort: &'static str,
    pub doc: String,
    /// Needs `hosts:`; actions only.
    pub on_hosts: bool,
    /// Allowed under `hold:`; actions only.
    pub holds: bool,
    pub parameters: Vec<ParameterPage>,
    pub output: Vec<OutputPage>,
}

/// A parameter of an action or condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ParameterPage {
    pub name: String,
    /// The type, such as `text` or `a list of text`, or the allowed values.
    pub takes: String,
    pub required: bool,
    /// May be an output of an earlier step.
    pub late: bool,
    pub doc: String,
}

/// A field of an action's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OutputPage {
    pub name: &'static str,
    pub gives: &'static str,
    pub doc: &'static str,
}

impl ReferencePage {
    /// How the action can be used in a step.
    pub fn usage(&self) -> Vec<&'static str> {
        let notes = [(self.on_hosts, "Requires `hosts`."), (self.holds, "Can be used under `hold`.")];
        notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note).collect()
    }
}

impl ParameterPage {
    /// Its type and constraints, such as `text, required`.
    pub fn signature(&self) -> String {
        let required = if self.required { ", required" } else { "" };
        let late = if self.late { ", accepts step output" } else { "" };
        format!("{}{required}{late}", self.takes)
    }
}

/// The pages of all actions, then those of all conditions.
pub fn all() -> Vec<ReferencePage> {
    ACTIONS.iter().map(of_action).chain(CONDITIONS.iter().map(of_condition)).collect()
}

pub fn of_action(kind: &ActionKind) -> ReferencePage {
    ReferencePage {
        name: kind.name,
        sort: "action",
        doc: kind.doc(),
        on_hosts: kind.on_hosts,
        holds: kind.is_holdable,
        parameters: parameters((kind.schema)()),
        output: kind.output.iter().map(output).collect(),
    }
}

pub fn of_condition(kind: &ConditionKind) -> ReferencePage {
    ReferencePage {
        name: kind.name,
        sort: "condition",
        doc: kind.doc(),
        on_hosts: false,
        holds: false,
        parameters: parameters((kind.schema)()),
        output: Vec::new(),
    }
}

fn output(field: &Output) -> OutputPage {
    let gives = if field.value_type == OutputType::Object {
        "an object"
    } else {
        Type::of_output(field.value_type).description()
    };
    OutputPage { name: field.name, gives, doc: field.doc }
}

fn parameters(schema: Schema) -> Vec<ParameterPage> {
    let schema = schema.to_value();
    let required = schema.get("required").and_then(Value::as_array);
    let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let pages = properties.map(|(name, of)| ParameterPage {
        name: name.clone(),
        takes: takes(of, &schema, 0),
        required: required.is_some_and(|names| names.iter().any(|required| required == name)),
        late: of.get("x-late") == Some(&Value::Bool(true)),
        doc: doc(of, &schema),
    });
    pages.collect()
}

/// The schema's description on one line. Falls back to the target of its `$ref`.
fn doc(of: &Value, root: &Value) -> String {
    let own = of.get("description").and_then(Value::as_str);
    let target = follow(of, root).and_then(|of| of.get("description")).and_then(Value::as_str);
    own.or(target).unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn follow<'a>(of: &'a Value, root: &'a Value) -> Option<&'a Value> {
    root.pointer(of.get("$ref")?.as_str()?.trim_start_matches('#'))
}

fn takes(of: &Value, root: &Value, depth: u8) -> String {
    if depth > 4 {
        return "a value".to_owned();
    }
    if let Some(target) = follow(of, root) {
        return takes(target, root, depth + 1);
    }
    let alternatives = of.get("anyOf").or_else(|| of.get("oneOf")).and_then(Value::as_array);
    if let Some(alternatives) = alternatives {
        let parts: Vec<String> = alternatives
            .iter()
            .filter(|of| of.get("type").and_then(Value::as_str) != Some("null"))
            .map(|of| takes(of, root, depth + 1))
            .collect();
        return parts.join(" or ");
    }
    let fixed: Vec<String> = fixed_texts(of).iter().map(|text| format!("`{text}`")).collect();
    if !fixed.is_empty() {
        return fixed.join(" or ");
    }
    let name = match of.get("type") {
        Some(Value::String(name)) => name.as_str(),
        Some(Value::Array(names)) => {
            names.iter().filter_map(Value::as_str).find(|name| *name != "null").unwrap_or_default()
        }
        _ => "",
    };
    if let Some(keys) = of.get("properties").and_then(Value::as_object).filter(|keys| !keys.is_empty()) {
        let keys: Vec<String> = keys.keys().map(|key| format!("{key}: …")).collect();
        return format!("`{{{}}}`", keys.join(", "));
    }
    let inner = match name {
        "array" => of.get("items").map(|items| ("a list of", items)),
        "object" => of.get("additionalProperties").filter(|inner| inner.is_object()).map(|inner| ("a map of", inner)),
        _ => None,
    };
    match inner {
        Some((prefix, inner)) => format!("{prefix} {}", takes(inner, root, depth + 1)),
        None if is_span(of) => "a duration".to_owned(),
        None if is_size(of) => "bytes, or a size such as `1GiB`".to_owned(),
        None => describe_json_type(name).unwrap_or("a value").to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::registry::{action_kind, condition_kind};

    #[test]
    fn page_marks_required_and_deferred_parameters() {
        let page = of_condition(condition_kind("member").unwrap());
        let is = page.parameters.iter().find(|parameter| parameter.name == "is").unwrap();
        assert!(is.required && is.late);
        assert_eq!(is.takes, "text");
        let quorum = of_condition(condition_kind("quorum").unwrap());
        assert!(quorum.parameters[0].takes.contains("`stop` or `restart`"), "{quorum:?}");
        assert!(of_action(action_kind("service.stop").unwrap()).holds);
        let pages = ACTIONS.iter().map(of_action).chain(CONDITIONS.iter().map(of_condition));
        let vague = |parameter: &ParameterPage| parameter.takes.contains("an object or an object");
        assert!(!pages.flat_map(|page| page.parameters).any(|parameter| vague(&parameter)));
    }

    #[test]
    fn everything_is_documented() {
        let actions = ACTIONS.iter().map(of_action);
        let bare: Vec<String> = actions
            .chain(CONDITIONS.iter().map(of_condition))
            .flat_map(|page| {
                let bare = page.parameters.into_iter().filter(|parameter| parameter.doc.is_empty());
                bare.map(move |parameter| format!("{}.{}", page.name, parameter.name)).collect::<Vec<_>>()
            })
            .collect();
        assert!(bare.is_empty(), "parameters without a doc comment: {}", bare.join(", "));
        for page in ACTIONS.iter().map(of_action).chain(CONDITIONS.iter().map(of_condition)) {
            assert!(page.doc.ends_with('.') && !page.doc.contains('\n'), "{}: {:?}", page.name, page.doc);
            assert!(page.output.iter().all(|field| field.doc.ends_with('.')), "{}", page.name);
        }
    }
}
