//! The reference of runbook keys and expressions, generated from the types and tables that the checker uses.

use schemars::JsonSchema;
use serde::Serialize;

use super::public::PUBLIC;
use super::reference::{document_parameters, read_description};
use super::scope::{ROOTS, Type};
use super::types::{Fact, Parameter, Runbook, Step};
use crate::base::expr::{FILTERS, FUNCTIONS, TESTS};
use crate::base::sort::StableSort;

/// A part of the reference that is neither an action nor a condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Topic {
    pub name: &'static str,
    /// `language`, `variable` or `type`.
    pub sort: &'static str,
    pub doc: String,
    pub entries: Vec<TopicEntry>,
}

/// A field, a filter or a piece of syntax.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TopicEntry {
    pub name: String,
    /// The type of a field.
    pub gives: Option<&'static str>,
    pub doc: String,
    /// A later release may change or remove this field.
    pub internal: bool,
}

const LANGUAGE: &str = "Expressions use Jinja syntax (MiniJinja) and are written `${{ EXPRESSION }}`. The braces are optional in \
    `when`, `for_each` and `default`. Expressions are evaluated during planning and cannot read files, the environment or the \
    clock. An undefined name is an error.";

const SYNTAX: &[(&str, &str)] = &[
    ("'text', 42, true, none, [1, 2]", "Literals."),
    ("a.b, a[0], a[1:]", "Field, index and slice."),
    ("==, !=, <, <=, >, >=, in, not in", "Comparisons."),
    ("and, or, not", "Logical operators."),
    ("+, -, *, /, //, %", "Arithmetic."),
    ("a ~ b", "Concatenates text."),
    ("a if condition else b", "Chooses between two values."),
    ("a | filter(arguments)", "Applies a filter. See `filters`."),
];

const LOCALS: &[(&str, &str)] = &[
    ("host", "The current host, in a step that has `hosts`."),
    ("item", "The current element of `for_each`. Rename it with `as`."),
    ("NAME", "A parameter, or a name defined under `let`."),
    ("facts.NAME.FIELD", "The output of a fact, for the current host or for the only host that was queried."),
    ("facts.NAME.all", "The outputs of a fact from all hosts. Each has the additional field `host`."),
    ("steps.ID.FIELD", "The output of an earlier step. Allowed only in parameters marked `accepts step output`."),
];

const TYPES: &[(Type, &str)] = &[
    (Type::Host, "A host of the inventory. Used as text, it is the host's name."),
    (Type::Member, "A member of the cluster. Used as text, it is the member's ID."),
    (Type::Backup, "A backup in the backup store. Used as text, it is the backup's name."),
];

/// All topics, in reading order.
pub fn list_topics() -> Vec<Topic> {
    let names = |list: &str| list.split(' ').map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    let mut syntax = make_entries(SYNTAX);
    syntax.push(make_entry("a is test", &format!("Applies a test: {}.", names(TESTS))));
    syntax.push(make_entry("function(arguments)", &format!("Calls a function: {}.", names(FUNCTIONS))));

    let variables = ROOTS.iter().map(|root| make_entry(root.name, root.doc)).chain(make_entries(LOCALS)).collect();

    let topic = |name, sort, doc: &str, entries| Topic { name, sort, doc: doc.to_owned(), entries };
    let mut topics = vec![
        document_keys::<Runbook>("runbook"),
        document_keys::<Step>("steps"),
        document_keys::<Parameter>("parameters"),
        document_keys::<Fact>("facts"),
        topic("expressions", "language", LANGUAGE, syntax),
        topic("variables", "language", "The names that an expression can read.", variables),
        topic(
            "filters",
            "language",
            "Filters transform a value, as in `cluster.hosts | sort(attribute='leads')`.",
            make_entries(FILTERS),
        ),
    ];

    for root in ROOTS {
        topics.push(topic(root.name, "variable", root.doc, document_fields(root.ty)));
    }
    for (ty, doc) in TYPES {
        topics.push(topic(ty.reference_name().unwrap_or_default(), "type", doc, document_fields(*ty)));
    }
    topics
}

/// Documents the YAML keys of a type from its doc comments.
fn document_keys<T: JsonSchema>(name: &'static str) -> Topic {
    let schema = schemars::schema_for!(T);
    let doc = read_description(schema.as_value(), schema.as_value());
    let entries = document_parameters(schema).iter().map(|key| make_entry(&key.name, &key.doc)).collect();
    Topic { name, sort: "language", doc, entries }
}

/// The language topics that have this key or filter, each reduced to that entry.
pub fn find_entries(topics: &[Topic], name: &str) -> Vec<Topic> {
    let reduce = |topic: &Topic| {
        let entry = topic.entries.iter().find(|entry| entry.name == name)?;
        Some(Topic { entries: vec![entry.clone()], ..topic.clone() })
    };
    topics.iter().filter(|topic| topic.sort == "language").filter_map(reduce).collect()
}

fn make_entry(name: &str, doc: &str) -> TopicEntry {
    TopicEntry { name: name.to_owned(), gives: None, doc: doc.to_owned(), internal: false }
}

fn make_entries(table: &[(&str, &str)]) -> Vec<TopicEntry> {
    table.iter().map(|(name, doc)| make_entry(name, doc)).collect()
}

/// The public fields come first.
fn document_fields(ty: Type) -> Vec<TopicEntry> {
    let owner = ty.reference_name().unwrap_or_default();

    let mut entries = Vec::new();
    for field in ty.fields().unwrap_or_default() {
        entries.push(TopicEntry {
            gives: Some(field.ty.description()),
            internal: !PUBLIC.fields.has_key(owner, field.name),
            ..make_entry(field.name, field.doc)
        });
    }
    entries.stable_sort_by_key(|entry| entry.internal);
    entries
}
