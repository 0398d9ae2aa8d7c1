//! Generates the reference of actions and conditions from their Rust types.

use schemars::Schema;
use serde::Serialize;
use serde_json::Value;

use super::public::{PUBLIC, Section};
use super::scope::Type;
use super::shape::{describe_json_type, enum_values, is_duration, is_size};
use crate::base::sort::StableSort;
use crate::engine::registry::{ACTIONS, CONDITIONS, list_outputs};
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
    /// Steps in YAML. Only the entries that custom runbooks commonly need have an example.
    pub example: Option<&'static str>,
    /// A later release may change or remove it.
    pub internal: bool,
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
    pub internal: bool,
}

/// A field of an action's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OutputPage {
    pub name: &'static str,
    pub gives: &'static str,
    pub doc: String,
    pub internal: bool,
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

/// The public pages, and then the internal ones. Pages with an example come first, in the order of `common.yaml`.
pub fn list_pages() -> Vec<ReferencePage> {
    let mut pages: Vec<_> =
        ACTIONS.iter().copied().map(document_action).chain(CONDITIONS.iter().map(document_condition)).collect();
    pages.stable_sort_by_key(|page| {
        let example_position = list_examples().position(|(name, _)| name == page.name).unwrap_or(usize::MAX);
        (page.internal, example_position, page.sort, page.name)
    });
    pages
}

/// The name and the example of each common action and condition.
pub fn list_examples() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("common.yaml").trim_end().split("\n\n# ").skip(1).filter_map(|entry| entry.split_once('\n'))
}

fn find_example(name: &str) -> Option<&'static str> {
    list_examples().find_map(|(known, example)| (known == name).then_some(example))
}

pub fn document_action(kind: &ActionKind) -> ReferencePage {
    ReferencePage {
        name: kind.name,
        sort: "action",
        doc: kind.doc(),
        example: find_example(kind.name),
        on_hosts: kind.on_hosts,
        holds: kind.is_holdable,
        parameters: document_call_parameters(kind.name, (kind.schema)(), &PUBLIC.actions),
        output: document_outputs(kind),
        internal: !PUBLIC.actions.has(kind.name),
    }
}

pub fn document_condition(kind: &ConditionKind) -> ReferencePage {
    ReferencePage {
        name: kind.name,
        sort: "condition",
        doc: kind.doc(),
        example: find_example(kind.name),
        on_hosts: false,
        holds: false,
        parameters: document_call_parameters(kind.name, (kind.schema)(), &PUBLIC.conditions),
        output: Vec::new(),
        internal: !PUBLIC.conditions.has(kind.name),
    }
}

/// The public outputs come first.
fn document_outputs(kind: &ActionKind) -> Vec<OutputPage> {
    let mut pages: Vec<OutputPage> = list_outputs(kind).iter().map(|field| document_output(kind.name, field)).collect();
    pages.stable_sort_by_key(|page| page.internal);
    pages
}

fn document_output(action: &str, field: &Output) -> OutputPage {
    let gives = if field.value_type == OutputType::Object {
        "an object"
    } else {
        Type::from_output(field.value_type).description()
    };
    let internal = !PUBLIC.outputs.has_key(action, field.name);
    OutputPage { name: field.name, gives, doc: field.doc.replace('\n', " "), internal }
}

/// The parameters of the action or condition `name`. The public ones come first.
fn document_call_parameters(name: &str, schema: Schema, public: &Section) -> Vec<ParameterPage> {
    let mut pages = document_parameters(schema);
    for page in &mut pages {
        page.internal = !public.has_key(name, &page.name);
    }
    pages.stable_sort_by_key(|page| page.internal);
    pages
}

/// The properties of a schema in their declared order. None is marked as internal.
pub(super) fn document_parameters(schema: Schema) -> Vec<ParameterPage> {
    let schema = schema.to_value();
    let required = schema.get("required").and_then(Value::as_array);
    let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let pages = properties.map(|(name, node)| ParameterPage {
        name: name.clone(),
        takes: describe_type(node, &schema, 0),
        required: required.is_some_and(|names| names.iter().any(|required| required == name)),
        late: node.get("x-late") == Some(&Value::Bool(true)),
        doc: read_description(node, &schema),
        internal: false,
    });
    pages.collect()
}

/// The schema's description on one line. Falls back to the target of its `$ref`.
pub(super) fn read_description(node: &Value, root: &Value) -> String {
    let own = node.get("description").and_then(Value::as_str);
    let target = resolve_ref(node, root).and_then(|node| node.get("description")).and_then(Value::as_str);
    own.or(target).unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn resolve_ref<'a>(node: &'a Value, root: &'a Value) -> Option<&'a Value> {
    root.pointer(node.get("$ref")?.as_str()?.trim_start_matches('#'))
}

fn describe_type(node: &Value, root: &Value, depth: u8) -> String {
    if depth > 4 {
        return "a value".to_owned();
    }
    if let Some(target) = resolve_ref(node, root) {
        return describe_type(target, root, depth + 1);
    }

    let alternatives = node.get("anyOf").or_else(|| node.get("oneOf")).and_then(Value::as_array);
    if let Some(alternatives) = alternatives {
        let parts: Vec<String> = alternatives
            .iter()
            .filter(|node| node.get("type").and_then(Value::as_str) != Some("null"))
            .map(|node| describe_type(node, root, depth + 1))
            .collect();
        return parts.join(" or ");
    }

    let fixed: Vec<String> = enum_values(node).iter().map(|text| format!("`{text}`")).collect();
    if !fixed.is_empty() {
        return fixed.join(" or ");
    }

    let name = match node.get("type") {
        Some(Value::String(name)) => name.as_str(),
        Some(Value::Array(names)) => {
            names.iter().filter_map(Value::as_str).find(|name| *name != "null").unwrap_or_default()
        }
        _ => "",
    };
    if let Some(keys) = node.get("properties").and_then(Value::as_object).filter(|keys| !keys.is_empty()) {
        let keys: Vec<String> = keys.keys().map(|key| format!("{key}: …")).collect();
        return format!("`{{{}}}`", keys.join(", "));
    }

    let inner = match name {
        "array" => node.get("items").map(|items| ("a list of", items)),
        "object" => node.get("additionalProperties").filter(|inner| inner.is_object()).map(|inner| ("a map of", inner)),
        _ => None,
    };
    match inner {
        Some((prefix, inner)) => format!("{prefix} {}", describe_type(inner, root, depth + 1)),
        None if is_duration(node) => "a duration".to_owned(),
        None if is_size(node) => "bytes, or a size such as `1GiB`".to_owned(),
        None => describe_json_type(name).unwrap_or("a value").to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::registry::{action_kind, condition_kind};

    #[test]
    fn page_marks_required_and_deferred_parameters() {
        let page = document_condition(condition_kind("member").unwrap());
        let is = page.parameters.iter().find(|parameter| parameter.name == "is").unwrap();
        assert!(is.required && is.late);
        assert_eq!(is.takes, "text");
        let quorum = document_condition(condition_kind("quorum").unwrap());
        assert!(quorum.parameters[0].takes.contains("`stop` or `restart`"), "{quorum:?}");
        assert!(document_action(action_kind("service.stop").unwrap()).holds);
        let pages = ACTIONS.iter().copied().map(document_action).chain(CONDITIONS.iter().map(document_condition));
        let vague = |parameter: &ParameterPage| parameter.takes.contains("an object or an object");
        assert!(!pages.flat_map(|page| page.parameters).any(|parameter| vague(&parameter)));
    }

    #[test]
    fn everything_is_documented() {
        let actions = ACTIONS.iter().copied().map(document_action);
        let undocumented: Vec<String> = actions
            .chain(CONDITIONS.iter().map(document_condition))
            .flat_map(|page| {
                let undocumented = page.parameters.into_iter().filter(|parameter| parameter.doc.is_empty());
                undocumented.map(move |parameter| format!("{}.{}", page.name, parameter.name)).collect::<Vec<_>>()
            })
            .collect();
        assert!(undocumented.is_empty(), "parameters without a doc comment: {}", undocumented.join(", "));
        for page in ACTIONS.iter().copied().map(document_action).chain(CONDITIONS.iter().map(document_condition)) {
            assert!(page.doc.ends_with('.') && !page.doc.contains('\n'), "{}: {:?}", page.name, page.doc);
            assert!(page.output.iter().all(|field| field.doc.ends_with('.')), "{}", page.name);
        }
    }
}
