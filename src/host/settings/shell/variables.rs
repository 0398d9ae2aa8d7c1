//! The variables of a shell script, and the expansion of its words.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use crate::host::settings::understood::COMPUTED;
use crate::host::settings::{FileLocation, SettingFrom};

/// Variables that systemd or the shell sets, with values that etcdops does not know.
const AMBIENT: [&str; 8] = ["HOME", "PWD", "USER", "LOGNAME", "UID", "RANDOM", "INVOCATION_ID", "BASH_SOURCE"];

/// Who gave a variable its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Unit(SettingFrom),
    Script(Option<FileLocation>),
}

#[derive(Clone, Debug)]
pub(super) struct Variable {
    pub(super) value: String,
    pub(super) origin: Origin,
    pub(super) exported: bool,
}

/// The state of a script while it is read.
pub(super) struct Scope<'a> {
    pub(super) variables: BTreeMap<String, Variable>,
    /// `$1` and the following. `None`: the script has changed them.
    pub(super) arguments: Option<Vec<String>>,
    pub(super) machine: &'a str,
    /// `set -a` is in force.
    pub(super) exports_all: bool,
    /// The line that is being read.
    pub(super) place: Option<FileLocation>,
}

/// The words that one written word expands to.
#[derive(Default)]
struct Fields {
    done: Vec<String>,
    open: Option<String>,
}

impl Fields {
    fn push(&mut self, text: &str) {
        self.open.get_or_insert_default().push_str(text);
    }

    fn push_split(&mut self, text: &str) {
        for letter in text.chars() {
            if letter.is_whitespace() {
                self.done.extend(self.open.take());
            } else {
                self.open.get_or_insert_default().push(letter);
            }
        }
    }
}

/// Whether the result of an unquoted expansion is split at whitespace.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Splitting {
    Fields,
    None,
}

/// Deeper nesting of `${A:-${B:-…}}` counts as computed.
const MAX_DEPTH: u8 = 8;
/// So does a longer value, because each line of a script can double it.
const MAX_VALUE_LENGTH: usize = 1 << 16;

impl Scope<'_> {
    pub(super) fn assign(&mut self, name: &str, value: String) {
        let value = if value.len() > MAX_VALUE_LENGTH { COMPUTED.to_owned() } else { value };
        let known = self.variables.get(name);
        // `A=${A:-default}` leaves the unit in charge of a variable that it sets.
        if known.is_some_and(|known| known.value == value && matches!(known.origin, Origin::Unit(_))) {
            return;
        }
        let exported = self.exports_all || known.is_some_and(|known| known.exported);
        let origin = Origin::Script(self.place.clone());
        self.variables.insert(name.to_owned(), Variable { value, origin, exported });
    }

    /// The words that the shell makes of a written word. Unknown parts are `COMPUTED`.
    pub(super) fn expand_fields(&mut self, written: &str) -> Vec<String> {
        self.expand(written, Splitting::Fields, 0)
    }

    /// Expands without splitting, as in an assignment.
    pub(super) fn expand_value(&mut self, written: &str) -> String {
        self.expand(written, Splitting::None, 0).concat()
    }

    fn expand(&mut self, written: &str, splitting: Splitting, depth: u8) -> Vec<String> {
        let mut fields = Fields::default();
        let mut quote = None;
        let mut letters = written.chars().peekable();
        while let Some(letter) = letters.next() {
            match letter {
                _ if quote == Some(letter) => quote = None,
                '\'' | '"' if quote.is_none() => {
                    quote = Some(letter);
                    fields.push("");
                }
                _ if quote == Some('\'') => fields.push(letter.encode_utf8(&mut [0; 4])),
                '\\' => {
                    if let Some(next) = letters.next().filter(|next| *next != '\n') {
                        fields.push(next.encode_utf8(&mut [0; 4]));
                    }
                }
                '$' | '`' => {
                    let value = match letter {
                        '`' => {
                            self.predict_output(&letters.by_ref().take_while(|next| *next != '`').collect::<String>())
                        }
                        _ => self.expand_dollar(&mut letters, depth),
                    };
                    if splitting == Splitting::Fields && quote.is_none() {
                        fields.push_split(&value);
                    } else {
                        fields.push(&value);
                    }
                }
                _ => fields.push(letter.encode_utf8(&mut [0; 4])),
            }
        }
        fields.done.extend(fields.open);
        fields.done
    }

    fn expand_dollar(&mut self, letters: &mut Peekable<Chars<'_>>, depth: u8) -> String {
        if letters.next_if_eq(&'(').is_some() {
            return self.predict_output(&read_to_closing_bracket(letters, '(', ')'));
        }
        if letters.next_if_eq(&'{').is_some() {
            return self.expand_parameter(&read_to_closing_bracket(letters, '{', '}'), depth);
        }
        let name: String = std::iter::from_fn(|| letters.next_if(|next| is_name_char(*next))).collect();
        if name.is_empty() {
            return letters.next_if(|next| "@*#?$!-".contains(*next)).map_or("$", |_| COMPUTED).to_owned();
        }
        self.get(&name).unwrap_or_default()
    }

    fn predict_output(&self, command: &str) -> String {
        match command.trim() {
            "hostname" | "uname -n" => self.machine,
            "hostname -s" => self.machine.split('.').next().unwrap_or_default(),
            _ => COMPUTED,
        }
        .to_owned()
    }

    /// Expands the text between `${` and `}`.
    fn expand_parameter(&mut self, text: &str, depth: u8) -> String {
        let (name, operation) = text.split_at(text.find(|letter| !is_name_char(letter)).unwrap_or(text.len()));
        if name.is_empty() || depth > MAX_DEPTH {
            return COMPUTED.to_owned();
        }
        let value = self.get(name).filter(|value| !value.is_empty() || !operation.starts_with(':'));
        let mut operation = operation.strip_prefix(':').unwrap_or(operation).chars();
        let operator = operation.next();
        let mut expand_operand = || self.expand(operation.as_str(), Splitting::None, depth + 1).concat();
        match (operator, value) {
            (None | Some('-' | '=' | '?'), Some(value)) => value,
            (None | Some('+' | '?'), None) => String::new(),
            (Some('-'), None) => expand_operand(),
            (Some('+'), Some(value)) if !value.contains(COMPUTED) => expand_operand(),
            (Some('='), None) => {
                let value = expand_operand();
                self.assign(name, value.clone());
                value
            }
            _ => COMPUTED.to_owned(),
        }
    }

    fn get(&self, name: &str) -> Option<String> {
        if let Some(known) = self.variables.get(name) {
            return Some(known.value.clone());
        }
        match (name.parse::<usize>(), &self.arguments) {
            (Ok(number @ 1..), Some(arguments)) => arguments.get(number - 1).cloned(),
            (Ok(_), _) => Some(COMPUTED.to_owned()),
            _ if name == "HOSTNAME" => Some(self.machine.to_owned()),
            _ => AMBIENT.contains(&name).then(|| COMPUTED.to_owned()),
        }
    }
}

pub(super) fn is_name_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn read_to_closing_bracket(letters: &mut Peekable<Chars<'_>>, open: char, close: char) -> String {
    let mut depth = 1_usize;
    let is_inside = |letter: &char| {
        depth = depth + usize::from(*letter == open) - usize::from(*letter == close);
        depth > 0
    };
    letters.take_while(is_inside).collect()
}

/// The name in a word that is only `$NAME` or `${NAME}`, with or without double quotes.
pub(super) fn parse_variable_reference(written: &str) -> Option<&str> {
    let name = written.trim_matches('"').strip_prefix('$')?;
    let name = name.strip_prefix('{').and_then(|name| name.strip_suffix('}')).unwrap_or(name);
    (matches!(name, "@" | "*") || !name.is_empty() && name.chars().all(is_name_char)).then_some(name)
}
