//! Records each use of an internal name that the checker passes. These uses are valid, so only the linter wants them.

use serde_json::Value;

use super::resolve::{StepOutput, VisibleNames, collect_lets, infer_filter_type, parse_attributes};
use super::templates::find_path_starts;
use crate::base::expr::{Expr, Template};
use crate::engine::registry::{action_kind, list_outputs};
use crate::engine::runbook::catalogue::CatalogueEntry;
use crate::engine::runbook::document::child_pointer;
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::public::{PUBLIC, Section};
use crate::engine::runbook::scope::Type;

/// An action or condition as a runbook has written it.
pub(super) struct WrittenCall<'a> {
    pub(super) name: &'a str,
    pub(super) with: &'a Value,
    /// The schema of its parameters.
    pub(super) schema: &'a Value,
    /// The JSON pointer of its name.
    pub(super) pointer: &'a str,
}

impl VisibleNames<'_> {
    pub(super) fn record_action(&self, call: &WrittenCall<'_>) {
        if self.internal_uses.is_some() {
            self.record_call("action", &PUBLIC.actions, call);
        }
    }

    pub(super) fn record_condition(&self, call: &WrittenCall<'_>) {
        if self.internal_uses.is_some() {
            self.record_call("condition", &PUBLIC.conditions, call);
        }
    }

    /// An internal action or condition is named once, and not again for each of its parameters.
    fn record_call(&self, what: &str, public: &Section, call: &WrittenCall<'_>) {
        let name = call.name;
        if !public.has(name) {
            self.record_key(call.pointer, &format!("{what} `{name}`"));
            return;
        }

        for parameter in list_keys(call.with) {
            // An unknown parameter has its own error.
            let exists = call.schema["properties"].get(parameter).is_some();
            if exists && !public.has_key(name, parameter) {
                let pointer = child_pointer(call.pointer, parameter);
                self.record_key(&pointer, &format!("parameter `{parameter}` of `{name}`"));
            }
        }
    }

    /// `at` and `with_at` are the JSON pointers of the included name and of its parameters.
    pub(super) fn record_include(&self, included: &CatalogueEntry, with: &Value, at: &str, with_at: &str) {
        if self.internal_uses.is_none() {
            return;
        }

        let name = &included.name;
        if included.is_internal() {
            let what = if is_part(name) { "part" } else { "runbook" };
            self.record_key(at, &format!("{what} `{name}`"));
            return;
        }

        let Ok(document) = included.document() else { return };
        for parameter in list_keys(with) {
            if document.runbook.parameters.contains_key(parameter) && included.is_internal_parameter(parameter) {
                self.record_key(&child_pointer(with_at, parameter), &format!("parameter `{parameter}` of `{name}`"));
            }
        }
    }

    fn record_key(&self, pointer: &str, subject: &str) {
        if let Some(uses) = self.internal_uses {
            uses.borrow_mut().push(self.file.at_key(pointer, describe_use(subject)));
        }
    }

    /// Records the internal fields and outputs that `expr` reads. `start` is its offset in `text`.
    pub(super) fn record_expression(&self, pointer: &str, text: &str, expr: &Expr, start: usize) {
        if self.internal_uses.is_none() {
            return;
        }

        self.record_references(pointer, text, expr, start);
        for name in collect_lets(self.runbook, expr) {
            self.record_let(name);
        }
    }

    fn record_references(&self, pointer: &str, text: &str, expr: &Expr, start: usize) {
        let Some(uses) = self.internal_uses else { return };

        for path in expr.references() {
            let root = path.split('.').next().unwrap_or_default();
            for offset in find_path_starts(expr.as_str(), path) {
                let subjects = match root {
                    "facts" | "steps" => self.find_internal_output(path).into_iter().collect(),
                    _ => self.list_internal_fields(expr.as_str(), offset, root),
                };
                for subject in subjects {
                    let range = start + offset..start + offset + path.len();
                    uses.borrow_mut().push(self.file.at_substring(pointer, text, range, describe_use(&subject)));
                }
            }
        }
    }

    /// Visits a `let` definition again where it is used, because only there the type of a loop's item is known.
    fn record_let(&self, name: &str) {
        if let Some(text) = self.runbook.names.get(name)
            && let Ok(template) = Template::parse(text)
        {
            for (expr, start) in template.expressions() {
                self.record_references(&child_pointer("/let", name), text, expr, start);
            }
        }
    }

    /// Describes the output that `facts.NAME.FIELD` or `steps.ID.FIELD` reads, if only the output is internal. An
    /// internal action is named at its own line.
    fn find_internal_output(&self, path: &str) -> Option<String> {
        let parts: Vec<&str> = path.split('.').collect();
        let [root, name, field, ..] = parts.as_slice() else { return None };

        let kind = if *root == "facts" {
            action_kind(self.runbook.facts.get(*name)?.action.keys().next()?)?
        } else if let Some(StepOutput::Output(kind)) = self.all_steps.get(*name) {
            *kind
        } else {
            return None;
        };

        let exists = list_outputs(kind).iter().any(|output| output.name == *field);
        if !exists || !PUBLIC.actions.has(kind.name) || PUBLIC.outputs.has_key(kind.name, field) {
            return None;
        }
        Some(format!("output `{field}` of `{}`", kind.name))
    }

    /// Describes the internal fields that an expression reads through the variable `root`, which starts at `offset`.
    ///
    /// It follows the value through the fields, indexes and filters behind the variable, up to the next operator.
    fn list_internal_fields(&self, expression: &str, offset: usize, root: &str) -> Vec<String> {
        let Ok(variable) = self.resolve(root) else { return Vec::new() };
        let mut reader = FieldReader { ty: variable.ty, internal: Vec::new() };

        // In `(hosts | first).name`, the value continues behind the parenthesis.
        let before = &expression[..offset];
        let mut open_groups = before[before.trim_end_matches(['(', ' ']).len()..].matches('(').count();

        let mut rest = &expression[offset + root.len()..];
        loop {
            rest = rest.trim_start();
            if let Some(after_dot) = rest.strip_prefix('.') {
                let (name, after) = after_dot.split_at(measure_word(after_dot));
                reader.read_field(name);
                rest = after;
            } else if rest.starts_with('[') {
                let (index, after) = rest.split_at(measure_brackets(rest));
                reader.read_index(index);
                rest = after;
            } else if let Some(after_pipe) = rest.strip_prefix('|') {
                let (filter, after) = split_off_filter(after_pipe.trim_start());
                reader.apply_filter(filter);
                rest = after;
            } else if let Some(after) = rest.strip_prefix(')')
                && open_groups > 0
            {
                open_groups -= 1;
                rest = after;
            } else {
                return reader.internal;
            }
        }
    }
}

/// Tracks the type of a value, and the internal fields that are read from it.
struct FieldReader {
    ty: Type,
    internal: Vec<String>,
}

impl FieldReader {
    fn read_field(&mut self, name: &str) {
        let Some(field) = self.ty.fields().unwrap_or_default().iter().find(|field| field.name == name) else {
            self.ty = Type::Any;
            return;
        };

        if let Some(owner) = self.ty.reference_name()
            && !PUBLIC.fields.has_key(owner, name)
        {
            self.internal.push(format!("field `{name}` of `{owner}`"));
        }
        self.ty = field.ty;
    }

    /// `index` is `[0]`, a slice such as `[1:]`, or a field such as `['name']`.
    fn read_index(&mut self, index: &str) {
        match self.ty {
            Type::List(_) if index.contains(':') => {}
            Type::List(item) => self.ty = *item,
            _ => self.read_field(index.split(['\'', '"']).nth(1).unwrap_or_default()),
        }
    }

    fn apply_filter(&mut self, filter: &str) {
        let input = self.ty;
        if let Type::List(item) = input {
            for attribute in parse_attributes(filter) {
                self.ty = *item;
                for name in attribute.split('.') {
                    self.read_field(name);
                }
            }
        }
        self.ty = infer_filter_type(input, filter);
    }
}

fn describe_use(subject: &str) -> String {
    format!("{subject} is internal")
}

fn list_keys(with: &Value) -> impl Iterator<Item = &String> {
    with.as_object().into_iter().flat_map(serde_json::Map::keys)
}

/// Splits `text` behind the filter at its start, including the filter's arguments.
fn split_off_filter(text: &str) -> (&str, &str) {
    let mut length = measure_word(text);
    if text[length..].starts_with('(') {
        length += measure_brackets(&text[length..]);
    }
    text.split_at(length)
}

/// The length of the identifier at the start of `text`.
fn measure_word(text: &str) -> usize {
    text.find(|letter: char| !letter.is_alphanumeric() && letter != '_').unwrap_or(text.len())
}

/// The length of the `(…)` or `[…]` at the start of `text`.
fn measure_brackets(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut open_quote: Option<char> = None;

    for (index, letter) in text.char_indices() {
        match (open_quote, letter) {
            (Some(mark), _) if letter == mark => open_quote = None,
            (None, '\'' | '"') => open_quote = Some(letter),
            (None, '(' | '[') => depth += 1,
            (None, ')' | ']') if depth <= 1 => return index + 1,
            (None, ')' | ']') => depth -= 1,
            _ => {}
        }
    }
    text.len()
}
