//! Environment files as `EnvironmentFile=` reads them.

mod edit;

use std::ops::Range;

pub use edit::{add, comment_above, comment_out, replace, set};

use crate::base::secret::is_variable_name;

/// The variables that an environment file sets, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvFile {
    pub values: Vec<Assignment>,
    /// Lines that systemd reads differently from what they look like, or differently from version to version.
    pub misleading_lines: Vec<MisleadingLine>,
}

/// A line whose meaning is not what it looks like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MisleadingLine {
    /// Counted from 1.
    pub line: usize,
    pub reason: String,
    pub about: About,
}

/// Which variables a misleading line could set.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum About {
    Nothing,
    Variable(String),
    Anything,
}

impl About {
    pub fn could_set(&self, variable: &str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Variable(name) => name == variable,
            Self::Anything => true,
        }
    }
}

/// The number of the line that begins at, or holds, this byte.
pub fn line_number(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

/// `export ETCD_NAME` could set `ETCD_NAME`, for a shell that reads the same file.
fn about_last_word(name: &str) -> About {
    About::Variable(name.rsplit([' ', '\t']).next().unwrap_or(name).to_owned())
}

/// One assignment, and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub name: String,
    pub value: String,
    /// Includes the final line break.
    lines: Range<usize>,
    /// Everything after the `=`, without the line break.
    raw_value: Range<usize>,
    chars: Vec<ValueChar>,
}

/// A character of a value, and its spelling in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ValueChar {
    value: char,
    span: Range<usize>,
    quote: Quote,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Quote {
    None,
    Single,
    Double,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    PreKey,
    Key,
    PreValue,
    Value,
    ValueEscape,
    Single,
    Double,
    DoubleEscape,
    Comment,
    CommentEscape,
}

/// The assignment being read.
#[derive(Default)]
struct OpenAssignment {
    name: String,
    start: usize,
    value_start: usize,
    chars: Vec<ValueChar>,
    /// The number of characters without trailing unquoted whitespace.
    trimmed_len: usize,
}

impl OpenAssignment {
    fn describe_unterminated(&self) -> String {
        format!("the value of {} continues after the end of the file", self.name.trim())
    }

    fn push(&mut self, value: char, span: Range<usize>, quote: Quote) {
        self.chars.push(ValueChar { value, span, quote });
        if quote != Quote::None || !matches!(value, ' ' | '\t') {
            self.trimmed_len = self.chars.len();
        }
    }
}

/// Reads an environment file. This is not a shell: in a value that does not begin with a quote, quotes are ordinary characters.
pub fn read(text: &str) -> EnvFile {
    let mut file = EnvFile::default();
    let mut open = OpenAssignment::default();
    let mut line_start = 0;
    let mut escape = 0;
    let mut state = State::PreKey;

    for (at, c) in text.char_indices().chain([(text.len(), '\n')]) {
        let newline = c == '\n' || c == '\r';
        let blank = c == ' ' || c == '\t';
        let after = (at + c.len_utf8()).min(text.len());
        state = match state {
            State::PreKey if c == '#' || c == ';' => State::Comment,
            State::PreKey if blank || newline => {
                if newline {
                    line_start = after;
                }
                State::PreKey
            }
            State::PreKey => {
                open = OpenAssignment { name: c.to_string(), start: line_start, ..OpenAssignment::default() };
                State::Key
            }
            State::Key if newline => {
                let reason = format!("`{}` sets nothing", open.name.trim());
                file.add_misleading_line(text, open.start, reason, About::Nothing);
                line_start = after;
                State::PreKey
            }
            State::Key if c == '=' => {
                open.value_start = after;
                State::PreValue
            }
            State::Key => {
                open.name.push(c);
                State::Key
            }
            State::PreValue | State::Value if newline => {
                if state == State::Value {
                    open.chars.truncate(open.trimmed_len);
                }
                if at == text.len() && text.ends_with(['\n', '\r']) {
                    file.add_misleading_line(
                        text,
                        open.start,
                        open.describe_unterminated(),
                        about_last_word(open.name.trim()),
                    );
                }
                file.add_assignment(&mut open, text, at, after);
                line_start = after;
                State::PreKey
            }
            State::PreValue if c == '\'' => State::Single,
            State::PreValue if c == '"' => State::Double,
            State::PreValue | State::Value if c == '\\' => {
                escape = at;
                State::ValueEscape
            }
            State::PreValue if blank => State::PreValue,
            State::PreValue | State::Value => {
                open.push(c, at..after, Quote::None);
                State::Value
            }
            State::ValueEscape => {
                if !newline {
                    open.push(c, escape..after, Quote::None);
                }
                open.trimmed_len = open.chars.len();
                State::Value
            }
            State::Single if c == '\'' => State::PreValue,
            State::Double if c == '"' => State::PreValue,
            State::Double if c == '\\' => {
                escape = at;
                State::DoubleEscape
            }
            State::Single => {
                open.push(c, at..after, Quote::Single);
                state
            }
            State::Double => {
                open.push(c, at..after, Quote::Double);
                state
            }
            State::DoubleEscape => {
                if "\"\\`$".contains(c) {
                    open.push(c, escape..after, Quote::Double);
                } else if c != '\n' {
                    open.push('\\', escape..at, Quote::Double);
                    open.push(c, at..after, Quote::Double);
                }
                State::Double
            }
            State::Comment if c == '\\' => State::CommentEscape,
            State::Comment if newline => {
                line_start = after;
                State::PreKey
            }
            State::CommentEscape if newline => {
                let reason =
                    "a comment ends with a backslash: older versions of systemd take the next line for a comment too";
                let next = text[after..].lines().next().unwrap_or_default();
                let about = next.split_once('=').map_or(About::Nothing, |(name, _)| about_last_word(name.trim()));
                file.add_misleading_line(text, line_start, reason.to_owned(), about);
                line_start = after;
                State::PreKey
            }
            State::Comment | State::CommentEscape => State::Comment,
        };
    }

    match state {
        State::Single | State::Double | State::DoubleEscape => {
            let reason = format!("the quote after `{}=` never ends", open.name.trim());
            file.add_misleading_line(text, open.start, reason, About::Anything);
        }
        State::PreValue | State::Value | State::ValueEscape => {
            file.add_misleading_line(text, open.start, open.describe_unterminated(), about_last_word(open.name.trim()));
        }
        _ => {}
    }
    file
}

impl EnvFile {
    fn add_misleading_line(&mut self, text: &str, at: usize, reason: String, about: About) {
        let line = line_number(text, at);
        self.misleading_lines.push(MisleadingLine { line, reason, about });
    }

    fn list_misleading_reasons(&self) -> Vec<&str> {
        self.misleading_lines.iter().map(|line| line.reason.as_str()).collect()
    }

    fn add_assignment(&mut self, open: &mut OpenAssignment, text: &str, at: usize, after: usize) {
        let name = open.name.trim();
        if !is_variable_name(name) {
            let reason = format!("`{name}` is not a variable name: systemd ignores the line");
            self.add_misleading_line(text, open.start, reason, about_last_word(name));
            return;
        }
        self.values.push(Assignment {
            name: name.to_owned(),
            value: open.chars.iter().map(|c| c.value).collect(),
            lines: open.start..after,
            raw_value: open.value_start..at,
            chars: std::mem::take(&mut open.chars),
        });
    }

    fn last_assignment(&self, name: &str) -> Option<&Assignment> {
        self.values.iter().rev().find(|assignment| assignment.name == name)
    }

    fn pairs(&self) -> Vec<(&str, &str)> {
        let pairs = self.values.iter();
        pairs.map(|assignment| (assignment.name.as_str(), assignment.value.as_str())).collect()
    }
}

/// A line that systemd reads back as this value.
pub fn format_line(name: &str, value: &str) -> String {
    format!("{name}={}\n", double_quote(value))
}

fn double_quote(value: &str) -> String {
    format!("\"{}\"", escape_in_double_quotes(value))
}

fn escape_in_double_quotes(value: &str) -> String {
    let mut text = String::new();
    for c in value.chars() {
        if "\"\\`$".contains(c) {
            text.push('\\');
        }
        text.push(c);
    }
    text
}

/// The number of the last line that sets the variable.
pub fn find_line(text: &str, name: &str) -> Option<usize> {
    let start = read(text).last_assignment(name)?.lines.start;
    Some(line_number(text, start))
}

/// The last assignment wins.
pub fn find_value(text: &str, name: &str) -> Option<String> {
    read(text).last_assignment(name).map(|assignment| assignment.value.clone())
}

#[cfg(test)]
mod tests;
