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
    pub doubtful: Vec<MisleadingLine>,
}

/// A line whose meaning is not what it looks like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MisleadingLine {
    /// Its number, from 1 on.
    pub line: usize,
    pub reason: String,
    pub about: About,
}

/// Which variables a doubtful line could set.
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
pub fn line_number(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1
}

/// `export ETCD_NAME` could set `ETCD_NAME`, for a shell that reads the same file.
fn exported(name: &str) -> About {
    About::Variable(name.rsplit([' ', '\t']).next().unwrap_or(name).to_owned())
}

/// One assignment, and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub name: String,
    pub value: String,
    /// Its lines, with the last one's end.
    lines: Range<usize>,
    /// Everything behind the `=`, without the end of the line.
    behind: Range<usize>,
    letters: Vec<Letter>,
}

/// A character of a value, and its spelling in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Letter {
    value: char,
    place: Range<usize>,
    inside: Quote,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Quote {
    None,
    Single,
    Double,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum In {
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
    begin: usize,
    behind: usize,
    letters: Vec<Letter>,
    /// Letters up to here stay when trailing blanks of an unquoted value go.
    solid: usize,
}

impl OpenAssignment {
    fn goes_on(&self) -> String {
        format!("the value of {} continues after the end of the file", self.name.trim())
    }

    fn push(&mut self, letter: char, place: Range<usize>, inside: Quote) {
        self.letters.push(Letter { value: letter, place, inside });
        if inside != Quote::None || !matches!(letter, ' ' | '\t') {
            self.solid = self.letters.len();
        }
    }
}

/// Reads an environment file. This is not a shell: in a value that does not begin with a quote, quotes are ordinary characters.
pub fn read(text: &str) -> EnvFile {
    let mut file = EnvFile::default();
    let mut open = OpenAssignment::default();
    let mut line = 0;
    let mut escape = 0;
    let mut state = In::PreKey;

    for (at, c) in text.char_indices().chain([(text.len(), '\n')]) {
        let newline = c == '\n' || c == '\r';
        let blank = c == ' ' || c == '\t';
        let after = (at + c.len_utf8()).min(text.len());
        state = match state {
            In::PreKey if c == '#' || c == ';' => In::Comment,
            In::PreKey if blank || newline => {
                if newline {
                    line = after;
                }
                In::PreKey
            }
            In::PreKey => {
                open = OpenAssignment { name: c.to_string(), begin: line, ..OpenAssignment::default() };
                In::Key
            }
            In::Key if newline => {
                let reason = format!("`{}` sets nothing", open.name.trim());
                file.doubt(text, open.begin, reason, About::Nothing);
                line = after;
                In::PreKey
            }
            In::Key if c == '=' => {
                open.behind = after;
                In::PreValue
            }
            In::Key => {
                open.name.push(c);
                In::Key
            }
            In::PreValue | In::Value if newline => {
                if state == In::Value {
                    open.letters.truncate(open.solid);
                }
                if at == text.len() && text.ends_with(['\n', '\r']) {
                    file.doubt(text, open.begin, open.goes_on(), exported(open.name.trim()));
                }
                file.add(&mut open, text, at, after);
                line = after;
                In::PreKey
            }
            In::PreValue if c == '\'' => In::Single,
            In::PreValue if c == '"' => In::Double,
            In::PreValue | In::Value if c == '\\' => {
                escape = at;
                In::ValueEscape
            }
            In::PreValue if blank => In::PreValue,
            In::PreValue | In::Value => {
                open.push(c, at..after, Quote::None);
                In::Value
            }
            In::ValueEscape => {
                if !newline {
                    open.push(c, escape..after, Quote::None);
                }
                open.solid = open.letters.len();
                In::Value
            }
            In::Single if c == '\'' => In::PreValue,
            In::Double if c == '"' => In::PreValue,
            In::Double if c == '\\' => {
                escape = at;
                In::DoubleEscape
            }
            In::Single => {
                open.push(c, at..after, Quote::Single);
                state
            }
            In::Double => {
                open.push(c, at..after, Quote::Double);
                state
            }
            In::DoubleEscape => {
                if "\"\\`$".contains(c) {
                    open.push(c, escape..after, Quote::Double);
                } else if c != '\n' {
                    open.push('\\', escape..at, Quote::Double);
                    open.push(c, at..after, Quote::Double);
                }
                In::Double
            }
            In::Comment if c == '\\' => In::CommentEscape,
            In::Comment if newline => {
                line = after;
                In::PreKey
            }
            In::CommentEscape if newline => {
                let reason =
                    "a comment ends with a backslash: older versions of systemd take the next line for a comment too";
                let next = text[after..].lines().next().unwrap_or_default();
                let about = next.split_once('=').map_or(About::Nothing, |(name, _)| exported(name.trim()));
                file.doubt(text, line, reason.to_owned(), about);
                line = after;
                In::PreKey
            }
            In::Comment | In::CommentEscape => In::Comment,
        };
    }

    match state {
        In::Single | In::Double | In::DoubleEscape => {
            let reason = format!("the quote after `{}=` never ends", open.name.trim());
            file.doubt(text, open.begin, reason, About::Anything);
        }
        In::PreValue | In::Value | In::ValueEscape => {
            file.doubt(text, open.begin, open.goes_on(), exported(open.name.trim()));
        }
        _ => {}
    }
    file
}

impl EnvFile {
    fn doubt(&mut self, text: &str, at: usize, reason: String, about: About) {
        let line = line_number(text, at);
        self.doubtful.push(MisleadingLine { line, reason, about });
    }

    /// The doubtful parts, regardless of their lines.
    fn doubts(&self) -> Vec<&str> {
        self.doubtful.iter().map(|doubt| doubt.reason.as_str()).collect()
    }

    fn add(&mut self, open: &mut OpenAssignment, text: &str, at: usize, after: usize) {
        let name = open.name.trim();
        if !is_variable_name(name) {
            let reason = format!("`{name}` is not a variable name: systemd ignores the line");
            self.doubt(text, open.begin, reason, exported(name));
            return;
        }
        self.values.push(Assignment {
            name: name.to_owned(),
            value: open.letters.iter().map(|letter| letter.value).collect(),
            lines: open.begin..after,
            behind: open.behind..at,
            letters: std::mem::take(&mut open.letters),
        });
    }

    /// The assignment that counts: the last one.
    fn last(&self, name: &str) -> Option<&Assignment> {
        self.values.iter().rev().find(|assignment| assignment.name == name)
    }

    fn pairs(&self) -> Vec<(&str, &str)> {
        let pairs = self.values.iter();
        pairs.map(|assignment| (assignment.name.as_str(), assignment.value.as_str())).collect()
    }
}

/// One line that systemd reads back as this value.
pub fn line(name: &str, value: &str) -> String {
    format!("{name}={}\n", in_double_quotes(value))
}

fn in_double_quotes(value: &str) -> String {
    format!("\"{}\"", escaped(value))
}

fn escaped(value: &str) -> String {
    let mut text = String::new();
    for c in value.chars() {
        if "\"\\`$".contains(c) {
            text.push('\\');
        }
        text.push(c);
    }
    text
}

/// The line that sets the variable, from 1 on: the last one that does.
pub fn line_of(text: &str, name: &str) -> Option<usize> {
    let begin = read(text).last(name)?.lines.start;
    Some(line_number(text, begin))
}

/// The value that counts, the last one.
pub fn value(text: &str, name: &str) -> Option<String> {
    read(text).last(name).map(|assignment| assignment.value.clone())
}

#[cfg(test)]
mod tests;
