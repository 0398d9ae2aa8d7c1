//! Validates a value against a JSON Schema, and reports every error with its position. Only the subset that our types
//! use is supported.

use serde_json::Value;

use super::document::{CheckedFile, child_pointer};
use super::scope::Type;
use crate::base::duration::Span;
use crate::base::size;
use crate::base::suggest::closest_match;
use crate::base::yaml::Diagnostic;

/// What a string evaluates to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TemplateType {
    /// The string contains no expression.
    Literal,
    /// A value of a known type.
    Typed(Type),
    /// The type is only known during planning, or an error was already reported.
    Unknown,
}

/// Checks a string as a template. The arguments are its JSON pointer, its text, and whether it may use step output.
pub(super) type TemplateChecker<'a> = dyn FnMut(&str, &str, bool) -> TemplateType + 'a;

pub(super) struct Validator<'a> {
    file: &'a CheckedFile<'a>,
    root: &'a Value,
    check_template: &'a mut TemplateChecker<'a>,
    diagnostics: Vec<Diagnostic>,
    /// What messages call an object's entries: `key` or `parameter`.
    noun: &'a str,
}

/// Returns all errors in `value`, which is located at `pointer` in the file.
pub(super) fn validate_value<'a>(
    file: &'a CheckedFile<'a>,
    value: &Value,
    schema: &'a Value,
    pointer: &str,
    noun: &'a str,
    check_template: &'a mut TemplateChecker<'a>,
) -> Vec<Diagnostic> {
    let mut shape = Validator { file, root: schema, check_template, diagnostics: Vec::new(), noun };
    shape.check_value(value, schema, pointer);
    shape.diagnostics
}

impl<'a> Validator<'a> {
    fn check_value(&mut self, value: &Value, schema: &'a Value, pointer: &str) {
        let branches = self.branches(schema);

        if let Value::String(text) = value {
            let allows_deferred = branches.iter().any(|branch| branch.get("x-late") == Some(&Value::Bool(true)));
            let is_size = branches.iter().any(|branch| is_size(branch));
            match (self.check_template)(pointer, text, allows_deferred) {
                TemplateType::Literal if is_size => {
                    if size::parse(text).is_none() {
                        self.diagnostics.push(self.file.at_value(pointer, size::invalid_size_message(text)));
                    }
                    return;
                }
                TemplateType::Typed(Type::Text) if is_size => return,
                TemplateType::Literal => {}
                TemplateType::Unknown => return,
                TemplateType::Typed(of) => return self.check_expression_type(of, &branches, pointer),
            }
        }

        let matching: Vec<&'a Value> = branches.iter().copied().filter(|branch| has_type(value, branch)).collect();
        match matching.as_slice() {
            [] => self.report_wrong_type(value, &branches, pointer),
            [one] => self.check_branch(value, one, pointer),
            several => self.check_alternatives(value, several, pointer),
        }
    }

    /// Flattens `$ref`, `anyOf` and `oneOf` into a list of alternatives.
    fn branches(&self, schema: &'a Value) -> Vec<&'a Value> {
        let mut found = Vec::new();
        let mut open = vec![schema];
        let mut steps = 0;
        while let Some(schema) = open.pop() {
            steps += 1;
            if steps > 100 {
                break;
            }
            let target =
                schema.get("$ref").and_then(Value::as_str).and_then(|to| self.root.pointer(to.trim_start_matches('#')));
            let alternatives = schema.get("anyOf").or_else(|| schema.get("oneOf")).and_then(Value::as_array);
            match (target, alternatives) {
                (Some(target), _) => open.push(target),
                (_, Some(alternatives)) => open.extend(alternatives.iter().rev()),
                _ => found.push(schema),
            }
        }
        found
    }

    fn check_branch(&mut self, value: &Value, schema: &'a Value, pointer: &str) {
        match value {
            Value::Object(_) => self.check_object(value, schema, pointer),
            Value::Array(items) => {
                if let Some(of) = schema.get("items") {
                    for (index, item) in items.iter().enumerate() {
                        self.check_value(item, of, &child_pointer(pointer, &index.to_string()));
                    }
                } else {
                    self.check_untyped(value, pointer);
                }
            }
            Value::String(text) => self.check_string(text, schema, pointer),
            Value::Number(number) => {
                let minimum = schema.get("minimum").and_then(Value::as_f64);
                if let (Some(minimum), Some(number)) = (minimum, number.as_f64())
                    && number < minimum
                {
                    let message = format!("`{number}` is below the minimum of {minimum}");
                    self.diagnostics.push(self.file.at_value(pointer, message));
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }

    /// Checks only the templates in a value that has no schema.
    fn check_untyped(&mut self, value: &Value, pointer: &str) {
        match value {
            Value::String(text) => {
                (self.check_template)(pointer, text, false);
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.check_untyped(item, &child_pointer(pointer, &index.to_string()));
                }
            }
            Value::Object(fields) => {
                for (name, field) in fields {
                    self.check_untyped(field, &child_pointer(pointer, name));
                }
            }
            _ => {}
        }
    }

    fn check_object(&mut self, value: &Value, schema: &'a Value, pointer: &str) {
        let Value::Object(fields) = value else { return };
        let known = schema.get("properties").and_then(Value::as_object);
        let rest = schema.get("additionalProperties");
        for (name, field) in fields {
            let below = child_pointer(pointer, name);
            match (known.and_then(|known| known.get(name)), rest) {
                (Some(of), _) | (None, Some(of @ Value::Object(_))) => self.check_value(field, of, &below),
                (None, Some(Value::Bool(false))) => self.report_unknown_name(name, known, &below),
                (None, _) => self.check_untyped(field, &below),
            }
        }
        let required = schema.get("required").and_then(Value::as_array);
        for name in required.into_iter().flatten().filter_map(Value::as_str) {
            if !fields.contains_key(name) {
                let doc = known.and_then(|known| known.get(name)?.get("description")?.as_str());
                let hint = doc.map(|doc| format!("`{name}`: {doc}"));
                let message = format!("the {} `{name}` is missing", self.noun);
                self.diagnostics.push(Diagnostic { hint, ..self.file.at_key(pointer, message) });
            }
        }
    }

    fn report_unknown_name(&mut self, name: &str, known: Option<&serde_json::Map<String, Value>>, pointer: &str) {
        let names: Vec<&str> = known.map_or_default(|known| known.keys().map(String::as_str).collect());
        let hint = match closest_match(name, names.iter().copied()) {
            Some(near) => format!("did you mean `{near}`?"),
            None if names.is_empty() => format!("no {}s are allowed here", self.noun),
            None => format!("expected one of: {}", names.join(", ")),
        };
        let message = format!("unknown {} `{name}`", self.noun);
        self.diagnostics.push(self.file.at_key(pointer, message).hint(hint));
    }

    fn check_string(&mut self, text: &str, schema: &'a Value, pointer: &str) {
        let allowed = enum_values(schema);
        if !allowed.is_empty() {
            if !allowed.contains(&text) {
                self.report_invalid_value(text, &allowed, pointer);
            }
            return;
        }
        if is_duration(schema)
            && let Err(error) = text.parse::<Span>()
        {
            self.diagnostics.push(self.file.at_value(pointer, error.to_string()));
        }
    }

    fn report_invalid_value(&mut self, text: &str, allowed: &[&str], pointer: &str) {
        let hint = closest_match(text, allowed.iter().copied()).map_or_else(
            || format!("expected one of: {}", allowed.join(", ")),
            |near| format!("did you mean `{near}`?"),
        );
        self.diagnostics.push(self.file.at_value(pointer, format!("invalid value `{text}`")).hint(hint));
    }

    /// Handles a value whose type matches several alternatives, such as string constants or objects with different
    /// keys.
    fn check_alternatives(&mut self, value: &Value, branches: &[&'a Value], pointer: &str) {
        if let Value::String(text) = value {
            let fixed: Vec<&str> = branches.iter().flat_map(|branch| enum_values(branch)).collect();
            let is_open = branches.iter().any(|branch| enum_values(branch).is_empty());
            if !is_open && !fixed.contains(&text.as_str()) {
                self.report_invalid_value(text, &fixed, pointer);
            }
            return;
        }
        // Assume that the author meant the alternative with the fewest errors.
        let before = std::mem::take(&mut self.diagnostics);
        let mut best: Option<Vec<Diagnostic>> = None;
        for branch in branches {
            self.check_branch(value, branch, pointer);
            let found = std::mem::take(&mut self.diagnostics);
            if best.as_ref().is_none_or(|best| found.len() < best.len()) {
                best = Some(found);
            }
        }
        self.diagnostics = before;
        self.diagnostics.extend(best.unwrap_or_default());
    }

    fn check_expression_type(&mut self, of: Type, branches: &[&'a Value], pointer: &str) {
        let Some(given) = of.json_type() else { return };
        let fits = |branch: &&Value| match json_types(branch).as_slice() {
            [] => true,
            names => names.iter().any(|name| match *name {
                "integer" => given == "number",
                // Numbers and booleans are converted to text.
                "string" if is_any_text(branch) => matches!(given, "string" | "number" | "boolean"),
                name => name == given,
            }),
        };
        if !branches.iter().any(fits) {
            let wanted = describe_types(branches);
            let message = format!("expected {wanted}, found {}", of.description());
            self.diagnostics.push(self.file.at_value(pointer, message));
        }
    }

    fn report_wrong_type(&mut self, value: &Value, branches: &[&'a Value], pointer: &str) {
        let wanted = describe_types(branches);
        let is_text_wanted = branches.iter().any(|branch| json_types(branch).contains(&"string"));
        let mut types = branches
            .iter()
            .flat_map(|branch| json_types(branch))
            .filter(|name| describe_json_type(name).is_some())
            .peekable();
        let is_secret_wanted = types.peek().is_some() && types.all(|name| name == "secret");
        let hint = match value {
            Value::Number(_) | Value::Bool(_) if is_text_wanted => Some("put it in quotes".to_owned()),
            Value::String(text) if matches!(text.as_str(), "yes" | "no" | "on" | "off") => {
                Some("write `true` or `false`".to_owned())
            }
            Value::Null => Some("the value is empty".to_owned()),
            _ if is_secret_wanted => Some("write `${{ NAME }}` with a parameter of the type `secret`".to_owned()),
            _ => None,
        };
        let message = format!("expected {wanted}, found {}", describe_value_type(value));
        let found =
            if value.is_null() { self.file.at_key(pointer, message) } else { self.file.at_value(pointer, message) };
        self.diagnostics.push(Diagnostic { hint, ..found });
    }
}

/// Whether the schema describes a number of bytes.
pub(super) fn is_size(schema: &Value) -> bool {
    schema.get(crate::engine::registry::BYTES_MARK).is_some()
}

pub(super) fn is_duration(schema: &Value) -> bool {
    schema.get("pattern").and_then(Value::as_str).is_some_and(|pattern| pattern.contains("ms|us|ns"))
}

fn is_any_text(schema: &Value) -> bool {
    enum_values(schema).is_empty() && schema.get("pattern").is_none()
}

/// The strings that `enum` or `const` allows.
pub(super) fn enum_values(schema: &Value) -> Vec<&str> {
    match (schema.get("enum"), schema.get("const")) {
        (Some(Value::Array(values)), _) => values.iter().filter_map(Value::as_str).collect(),
        (_, Some(Value::String(only))) => vec![only],
        _ => Vec::new(),
    }
}

/// The JSON types that a single alternative allows. An empty list allows any type.
fn json_types(schema: &Value) -> Vec<&str> {
    match schema.get("type") {
        // A literal string is rejected, because the secret would end up in the journal.
        Some(_) if schema.get("format").is_some_and(|format| format == "secret") => vec!["secret"],
        Some(Value::String(one)) => vec![one],
        Some(Value::Array(several)) => several.iter().filter_map(Value::as_str).collect(),
        _ if !enum_values(schema).is_empty() => vec!["string"],
        _ => Vec::new(),
    }
}

fn has_type(value: &Value, schema: &Value) -> bool {
    let names = json_types(schema);
    let is = |name: &&str| match *name {
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        "null" => value.is_null(),
        "secret" => false,
        _ => true,
    };
    schema != &Value::Bool(false) && (names.is_empty() || names.iter().any(is))
}

fn describe_types(branches: &[&Value]) -> String {
    let mut found: Vec<&str> = Vec::new();
    for name in branches.iter().flat_map(|branch| json_types(branch)) {
        if let Some(word) = describe_json_type(name)
            && !found.contains(&word)
        {
            found.push(word);
        }
    }
    if found.is_empty() { "another value".to_owned() } else { found.join(" or ") }
}

pub(super) fn describe_json_type(json_type: &str) -> Option<&'static str> {
    Some(match json_type {
        "string" => "text",
        "boolean" => "true or false",
        "integer" => "a whole number",
        "number" => "a number",
        "array" => "a list",
        "object" => "an object",
        "secret" => "a secret",
        _ => return None,
    })
}

fn describe_value_type(value: &Value) -> &'static str {
    match value {
        Value::Null => "nothing",
        Value::Bool(_) => "true or false",
        Value::Number(number) if number.is_f64() => "a number",
        Value::Number(_) => "a whole number",
        Value::String(_) => "text",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}
