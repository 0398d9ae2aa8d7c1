//! Reads typed values from a parsed file, and collects every problem with its position. A method that finds an invalid
//! value reports it, and returns `None` or an empty collection.

use std::cell::RefCell;
use std::fmt::Display;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::address::{AddressError, parse_address};
use super::example::mapping_example;
use super::keys::{Key, LOCATION, MERGED_SECTIONS, has_key};
use super::origin::{Origin, Origins};
use crate::base::suggest::closest_match;
use crate::base::yaml::{Diagnostic, MAX_DIAGNOSTICS, Positions, SourceFile, edit};

/// The content of the file, and what was found so far.
pub(super) struct InventoryReader<'a> {
    source: &'a SourceFile,
    positions: Positions,
    problems: RefCell<Vec<Diagnostic>>,
    /// Of the current cluster.
    warnings: RefCell<Vec<String>>,
    /// Of the values of the current cluster.
    origins: RefCell<Origins>,
    /// The user's home directory, for paths with `~/`.
    home: Option<PathBuf>,
}

/// One value of the file.
#[derive(Clone)]
pub(super) struct Node<'a> {
    pub(super) value: &'a Value,
    pub(super) pointer: String,
    /// The same key under `defaults:`.
    pub(super) default: Option<Box<Self>>,
}

impl<'a> Node<'a> {
    pub(super) fn root(value: &'a Value) -> Self {
        Self { value, pointer: String::new(), default: None }
    }

    fn child(&self, step: &str, value: &'a Value) -> Self {
        Self { value, pointer: self.pointer.clone() + &edit::pointer([step]), default: None }
    }
}

impl<'a> InventoryReader<'a> {
    pub(super) fn new(source: &'a SourceFile, positions: Positions, home: Option<PathBuf>) -> Self {
        Self {
            source,
            positions,
            problems: RefCell::default(),
            warnings: RefCell::default(),
            origins: RefCell::default(),
            home,
        }
    }

    /// The origins of all values since the last call.
    pub(super) fn take_origins(&self) -> Origins {
        self.origins.take()
    }

    /// The warnings since the last call.
    pub(super) fn take_warnings(&self) -> Vec<String> {
        self.warnings.take()
    }

    /// The problems since the last call.
    pub(super) fn take_problems(&self) -> Vec<Diagnostic> {
        self.problems.take()
    }

    /// Returns the problems that `read` finds, so that they do not make the inventory invalid.
    pub(super) fn isolate_problems<T>(&self, read: impl FnOnce() -> T) -> (T, Vec<Diagnostic>) {
        let earlier = self.problems.take();
        let value = read();
        (value, self.problems.replace(earlier))
    }

    /// The part of the file from a key to the end of its value.
    pub(super) fn extent(&self, node: &Node) -> Range<usize> {
        self.key_or_value_span(node).start..self.positions.nearest(&node.pointer).end
    }

    pub(super) fn origin(&self, node: &Node) -> Origin {
        let span = self.key_or_value_span(node);
        Origin::File { file: self.source.name.clone(), line: self.source.line_and_column(span.start).0 }
    }

    /// Reports a problem with a value.
    pub(super) fn refuse(&self, node: &Node, message: impl Into<String>, hint: Option<String>) {
        let mut span = self.positions.nearest(&node.pointer);
        if self.source.slice(span.clone()).contains('\n') {
            span = self.key_or_value_span(node);
        }
        self.add_problem(span, message.into(), hint);
    }

    /// Reports a problem with a key.
    pub(super) fn refuse_key(&self, node: &Node, message: impl Into<String>, hint: Option<String>) {
        self.add_problem(self.key_or_value_span(node), message.into(), hint);
    }

    fn add_problem(&self, span: Range<usize>, message: String, hint: Option<String>) {
        let mut problem = Diagnostic::at(self.source, span, message);
        problem.hint = hint;
        // The keys of a cluster are read again for each host.
        if !self.has_too_many_problems() && !self.problems.borrow().contains(&problem) {
            self.problems.borrow_mut().push(problem);
        }
    }

    /// Whether there are more problems than are shown.
    pub(super) fn has_too_many_problems(&self) -> bool {
        self.problems.borrow().len() > MAX_DIAGNOSTICS
    }

    fn key_or_value_span(&self, node: &Node) -> Range<usize> {
        self.positions.key(&node.pointer).unwrap_or_else(|| self.positions.nearest(&node.pointer))
    }

    /// The entries of a mapping that allows any key.
    pub(super) fn read_entries(&self, node: &Node<'a>) -> Vec<(String, Node<'a>)> {
        match node.value {
            Value::Object(map) => map.iter().map(|(key, value)| (key.clone(), node.child(key, value))).collect(),
            other => {
                self.report_wrong_type(node, Expected::Mapping, other);
                Vec::new()
            }
        }
    }

    /// The entries of a mapping that allows only these keys; others are reported.
    pub(super) fn read_fields(&self, node: &Node<'a>, known: &[Key]) -> Fields<'a> {
        let mut entries = self.read_entries(node);
        entries.retain(|(key, entry)| {
            let is_known = has_key(known, key);
            if !is_known && !self.has_too_many_problems() {
                self.refuse_key(entry, format!("unknown key `{key}`"), Some(suggest_key(node, key, known)));
            }
            is_known
        });
        Fields { path: String::new(), entries }
    }

    /// The entries of the mapping below `key`, with its defaults. A missing key counts as an empty mapping.
    pub(super) fn read_section(&self, parent: &Fields<'a>, key: &str, known: &[Key]) -> Fields<'a> {
        let read = |node: Option<&Node<'a>>| node.map_or_else(Fields::default, |node| self.read_fields(node, known));
        let node = parent.get(key);
        let section = self.with_defaults(read(node), &read(node.and_then(|node| node.default.as_deref())));
        Fields { path: format!("{}{key}.", parent.path), ..section }
    }

    /// Adds the entries of `defaults:`. A `null` removes a default.
    pub(super) fn with_defaults(&self, mut fields: Fields<'a>, defaults: &Fields<'a>) -> Fields<'a> {
        for (key, default) in &defaults.entries {
            let Some(index) = fields.entries.iter().position(|(own, _)| own == key) else {
                fields.entries.push((key.clone(), default.clone()));
                continue;
            };

            if fields.entries[index].1.value.is_null() {
                let (_, node) = fields.entries.remove(index);
                self.report_if_empty(key, &node);
            } else if MERGED_SECTIONS.contains(&key.as_str()) {
                fields.entries[index].1.default = Some(Box::new(default.clone()));
            }
        }
        fields
    }

    /// YAML reads a key without a value as null. That is an error only for `backups:`, where commenting out the lines
    /// below it must neither turn the default encryption off, nor turn the default retention on.
    fn report_if_empty(&self, key: &str, node: &Node) {
        // A value inside an alias has no position. It is checked at its anchor.
        let Some(written) = self.positions.value(&node.pointer).map(|span| self.source.slice(span)) else { return };

        // An anchor or a tag may precede the value.
        let is_null = matches!(written.split_whitespace().last(), Some("null" | "Null" | "NULL" | "~"));
        if is_null || written.starts_with('*') {
            return;
        }

        // The pointer starts with `/clusters/NAME/`.
        if node.pointer.split('/').nth(3) == Some("backups") {
            let hint = format!("delete the key to use its default, or write `{key}: null` to remove the default");
            self.refuse_key(node, format!("`{key}` has no value"), Some(hint));
            return;
        }

        let origin = self.origin(node);
        let warning = format!(
            "`{key}` has no value, which removes its default ({origin}). Write `{key}: null`, or delete the key."
        );
        // The keys of a cluster are read again for each host.
        if !self.warnings.borrow().contains(&warning) {
            self.warnings.borrow_mut().push(warning);
        }
    }

    /// Reads the value of an optional key with `read`, and records its origin.
    pub(super) fn read_key<T>(
        &self,
        fields: &Fields<'a>,
        key: &str,
        read: impl FnOnce(&Self, &Node<'a>) -> Option<T>,
    ) -> Option<T> {
        let node = fields.get(key)?;
        let value = read(self, node)?;
        self.record_origin(fields, key, node);
        Some(value)
    }

    pub(super) fn record_origin(&self, fields: &Fields, key: &str, node: &Node) {
        self.origins.borrow_mut().set(format!("{}{key}", fields.path), self.origin(node));
    }

    pub(super) fn read_text(&self, node: &Node<'a>) -> Option<String> {
        match node.value {
            Value::String(text) if text.is_empty() => {
                self.refuse(node, "the text is empty", None);
                None
            }
            Value::String(text) => Some(text.clone()),
            other => {
                self.report_wrong_type(node, Expected::Text, other);
                None
            }
        }
    }

    pub(super) fn read_count(&self, node: &Node<'a>) -> Option<u32> {
        self.read_number(node, u32::MAX)
    }

    pub(super) fn read_number(&self, node: &Node<'a>, max: u32) -> Option<u32> {
        let number = node.value.as_u64().map(u32::try_from);
        match number {
            Some(Ok(number)) if number <= max => return Some(number),
            Some(_) => self.refuse(node, format!("the number is larger than {max}"), None),
            None if node.value.is_number() => {
                let message = format!("`{}` is not a whole number, 0 or higher", node.value);
                self.refuse(node, message, None);
            }
            None => self.report_wrong_type(node, Expected::Integer, node.value),
        }
        None
    }

    pub(super) fn read_boolean(&self, node: &Node<'a>) -> Option<bool> {
        if !node.value.is_boolean() {
            self.report_wrong_type(node, Expected::Boolean, node.value);
        }
        node.value.as_bool()
    }

    pub(super) fn read_list(&self, node: &Node<'a>) -> Vec<Node<'a>> {
        match node.value {
            Value::Array(items) => {
                items.iter().enumerate().map(|(index, item)| node.child(&index.to_string(), item)).collect()
            }
            other => {
                self.report_wrong_type(node, Expected::List, other);
                Vec::new()
            }
        }
    }

    pub(super) fn read_choice<T: Copy>(&self, node: &Node<'a>, choices: &[(&str, T)]) -> Option<T> {
        let text = self.read_text(node)?;
        let found = choices.iter().find(|(word, _)| *word == text);
        if found.is_none() {
            let names: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
            let hint = closest_match(&text, names.iter().copied()).map(|near| format!("did you mean `{near}`?"));
            self.refuse(node, format!("`{text}` is not one of {}", names.join(", ")), hint);
        }
        found.map(|(_, value)| *value)
    }

    pub(super) fn parse_with<T>(&self, node: &Node<'a>, parse: impl Fn(&str) -> Result<T, AddressError>) -> Option<T> {
        let text = self.read_text(node)?;
        match parse(&text) {
            Ok(value) => Some(value),
            Err(error) => {
                self.refuse(node, error.message, error.hint);
                None
            }
        }
    }

    pub(super) fn read_valid_text(
        &self,
        node: &Node<'a>,
        check: impl Fn(&str) -> Result<(), AddressError>,
    ) -> Option<String> {
        self.parse_with(node, |text| check(text).map(|()| text.to_owned()))
    }

    pub(super) fn read_url(&self, node: &Node<'a>, defaults_to_https: bool) -> Option<String> {
        self.parse_with(node, |text| parse_address(text, defaults_to_https).map(|address| address.url()))
    }

    pub(super) fn parse_value<T: std::str::FromStr>(&self, node: &Node<'a>) -> Option<T>
    where
        T::Err: Display,
    {
        // The parser's own error says what a bare number such as `5` lacks.
        let text = match node.value {
            Value::Number(number) => number.to_string(),
            _ => self.read_text(node)?,
        };
        match text.parse() {
            Ok(value) => Some(value),
            Err(error) => {
                self.refuse(node, error.to_string(), None);
                None
            }
        }
    }

    /// A file of this machine: `~/` is the home directory, and a relative path starts at the inventory's directory.
    pub(super) fn read_local_path(&self, node: &Node<'a>) -> Option<PathBuf> {
        let text = self.read_text(node)?;
        if text.contains(char::is_control) {
            self.refuse(node, "a path must not contain control characters", None);
            return None;
        }

        if let Some(rest) = text.strip_prefix("~/") {
            if self.home.is_none() {
                self.refuse(node, "`~` cannot be used: HOME is not set", None);
            }
            return self.home.as_ref().map(|home| home.join(rest));
        }

        // Otherwise a directory of this name would be created next to the inventory, with the backups in it.
        if text.starts_with(['~', '$']) {
            let hint = "use `~/` for your home directory, or an absolute path";
            self.refuse(node, "variables and `~user` are not expanded in paths", Some(hint.into()));
            return None;
        }

        let dir = Path::new(&self.source.name).parent().unwrap_or(Path::new(""));
        Some(dir.join(text))
    }

    /// A path on a host: absolute, without dots.
    pub(super) fn read_host_path(&self, node: &Node<'a>) -> Option<String> {
        let text = self.read_text(node)?;
        let path = text.trim_end_matches('/');
        let problem = if !text.starts_with('/') {
            "a path on a host must be absolute"
        } else if path.is_empty() {
            "the root directory cannot be used"
        } else if text.contains(char::is_control) {
            "a path must not contain control characters"
        } else if path.split('/').any(|part| matches!(part, "." | "..")) {
            "a path on a host must not contain `.` or `..`"
        } else {
            return Some(path.to_owned());
        };
        self.refuse(node, format!("{problem}: `{}`", text.escape_debug()), None);
        None
    }

    fn report_wrong_type(&self, node: &Node, expected: Expected, found: &Value) {
        let (kind, hint) = match found {
            Value::Null => ("nothing", Some("remove the key, or give it a value".to_owned())),
            Value::Bool(_) => ("true or false", None),
            // The hint quotes the source, because YAML reads `3.10` as the number 3.1.
            Value::Number(_) if expected == Expected::Text => {
                let span = self.positions.nearest(&node.pointer);
                ("a number", Some(format!("write it in quotes: '{}'", self.source.slice(span))))
            }
            Value::Number(_) => ("a number", None),
            Value::String(text) if expected == Expected::List => {
                ("text", Some(format!("write it in brackets: [{text}]")))
            }
            Value::String(text) => ("text", type_hint(text, expected)),
            Value::Array(_) => ("a list", None),
            Value::Object(_) => ("a mapping", None),
        };

        let example = if expected == Expected::Mapping { mapping_example(&node.pointer, found) } else { None };
        let hint = example.map(|example| format!("write for example `{example}`")).or(hint);

        let name = node.pointer.rsplit('/').next().unwrap_or_default();
        let subject = if name.is_empty() { "the file".to_owned() } else { format!("`{name}`") };
        self.refuse(node, format!("{subject} must be {}, found {kind}", expected.name()), hint);
    }
}

/// The hint for an unknown key in `mapping`.
fn suggest_key(mapping: &Node, key: &str, known: &[Key]) -> String {
    if key == "<<" {
        return "merge keys are not supported; put shared settings in the cluster or under `defaults:`".to_owned();
    }
    if mapping.pointer == "/defaults" && has_key(LOCATION, key) {
        return "it cannot have a default, so set it in each cluster".to_owned();
    }

    let names: Vec<&str> = known.iter().copied().map(Key::name).collect();
    match closest_match(key, names.iter().copied()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("valid keys: {}", names.join(", ")),
    }
}

/// The type that a value must have.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    Text,
    Integer,
    Boolean,
    List,
    Mapping,
}

impl Expected {
    fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Integer => "a whole number",
            Self::Boolean => "true or false",
            Self::List => "a list",
            Self::Mapping => "a mapping",
        }
    }
}

/// The hint for a text that was probably meant as another type.
fn type_hint(text: &str, expected: Expected) -> Option<String> {
    let word = match (expected, text.to_lowercase().as_str()) {
        (Expected::Boolean, "yes" | "on" | "true") => "true",
        (Expected::Boolean, "no" | "off" | "false") => "false",
        (Expected::Integer, _) if text == "0" || !text.starts_with('0') && text.parse::<u32>().is_ok() => {
            return Some(format!("write it without quotes: {text}"));
        }
        _ => return None,
    };
    Some(format!("write `{word}`"))
}

/// The known entries of a mapping.
#[derive(Clone, Default)]
pub(super) struct Fields<'a> {
    /// The prefix of the paths under which origins are recorded, such as `tls.`.
    pub(super) path: String,
    pub(super) entries: Vec<(String, Node<'a>)>,
}

impl<'a> Fields<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&Node<'a>> {
        self.entries.iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    /// These entries, and others for keys that they lack.
    pub(super) fn or(mut self, others: Self) -> Self {
        // The first entry of a key counts.
        self.entries.extend(others.entries);
        self
    }
}
