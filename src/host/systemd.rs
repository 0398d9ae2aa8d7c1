//! Parses and edits systemd's formats: unit files, environment files and command lines.
//!
//! Follows systemd 247 to 257 (`env-file.c`, `extract-word.c`). Where those versions differ, the parser reports it.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::base::secret::is_variable_name;

pub mod env_file;
pub mod flags;
pub mod specifier;
pub mod unit_file;
pub mod write;

/// A word without its quotes, and its byte offsets in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    pub text: String,
    pub start: usize,
    pub end: usize,
}

/// A replacement for a byte range of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextEdit {
    pub range: Range<usize>,
    pub replacement: String,
}

impl TextEdit {
    pub fn insert(offset: usize, text: String) -> Self {
        Self { range: offset..offset, replacement: text }
    }

    pub fn delete(range: Range<usize>) -> Self {
        Self { range, replacement: String::new() }
    }

    /// The same edit for a text that has `offset` more bytes in front.
    #[must_use]
    pub fn shift(self, offset: usize) -> Self {
        Self { range: self.range.start + offset..self.range.end + offset, ..self }
    }

    pub fn apply(&self, text: &mut String) {
        text.replace_range(self.range.clone(), &self.replacement);
    }
}

/// Splits at whitespace that is neither quoted nor escaped. Fails on an unterminated quote or escape.
pub fn split_words(text: &str) -> Option<Vec<Word>> {
    let mut found = Vec::new();
    let mut word: Option<Word> = None;
    let mut quote = None;
    let mut escaped = false;
    for (offset, c) in text.char_indices() {
        if c.is_ascii_whitespace() && quote.is_none() && !escaped {
            found.extend(word.take().map(|word| Word { end: offset, ..word }));
            continue;
        }

        let current = word.get_or_insert_with(|| Word { text: String::new(), start: offset, end: text.len() });
        if escaped {
            current.text.push(c);
            escaped = false;
        } else if c == '\\' {
            escaped = true;
        } else if quote == Some(c) {
            quote = None;
        } else if quote.is_none() && (c == '\'' || c == '"') {
            quote = Some(c);
        } else {
            current.text.push(c);
        }
    }

    found.extend(word);
    (quote.is_none() && !escaped).then_some(found)
}

/// The keys and values of one section, with continuation lines joined. The text may be a unit followed by its drop-ins.
pub fn read_section(text: &str, name: &str) -> Vec<(String, String)> {
    let entries = unit_file::read(text).into_iter();
    entries.filter(|entry| entry.section == name).map(|entry| (entry.key, entry.value)).collect()
}

/// An empty value resets the list.
pub fn list_values(lines: &[(String, String)], key: &str) -> Vec<String> {
    let mut values = Vec::new();
    for (_, value) in lines.iter().filter(|(name, _)| name == key) {
        if value.is_empty() {
            values.clear();
        } else {
            values.push(value.clone());
        }
    }
    values
}

/// The value of `ExecStart=`.
#[derive(Clone, Copy, Debug)]
pub struct ExecStart<'a> {
    /// The characters such as `-` that say how systemd runs the command.
    pub prefixes: &'a str,
    pub command: &'a str,
}

/// A word of the command line, and the variable that it came through.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Argument {
    pub text: String,
    pub variable: Option<String>,
}

impl<'a> ExecStart<'a> {
    pub fn parse(value: &'a str) -> Self {
        let command = value.trim_start_matches(['-', '@', ':', '+', '!']);
        Self { prefixes: &value[..value.len() - command.len()], command }
    }

    /// Expands variables as systemd does: `$NAME` alone is split into words, `${NAME}` is not, and `$$` is a dollar sign.
    /// Fails on an unterminated quote.
    pub fn expand_arguments(self, environment: &BTreeMap<String, String>) -> Option<Vec<Argument>> {
        let expands_variables = !self.prefixes.contains(':');
        let mut arguments = Vec::new();

        for word in split_words(self.command)? {
            if !expands_variables {
                arguments.push(Argument { text: word.text, variable: None });
            } else if let Some(name) = word.text.strip_prefix('$').filter(|name| is_variable_name(name)) {
                let value = environment.get(name).map_or("", String::as_str);
                for part in split_words(value)? {
                    arguments.push(Argument { text: part.text, variable: Some(name.to_owned()) });
                }
            } else {
                arguments.push(expand_braced_variables(&word.text, environment));
            }
        }
        Some(arguments)
    }
}

fn expand_braced_variables(word: &str, environment: &BTreeMap<String, String>) -> Argument {
    let mut out = String::new();
    let mut variable = None;
    let mut rest = word;
    while let Some(dollar) = rest.find('$') {
        out.push_str(&rest[..dollar]);
        let after = &rest[dollar + 1..];
        if let Some(after) = after.strip_prefix('$') {
            out.push('$');
            rest = after;
        } else if let Some((name, tail)) = after.strip_prefix('{').and_then(|inner| inner.split_once('}'))
            // systemd leaves `${NAME:-default}` to the shell.
            && !name.contains(':')
        {
            out.push_str(environment.get(name).map_or("", String::as_str));
            variable = Some(name.to_owned());
            rest = tail;
        } else {
            out.push('$');
            rest = after;
        }
    }
    out.push_str(rest);
    Argument { text: out, variable }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_joins_continuations_skips_comments_and_applies_resets() {
        let text = "# /lib/systemd/system/etcd.service\n[Unit]\nExecStart=no\n[Service]\nExecStart=/usr/bin/etcd \\\n# why\n  --name x \\\n  $ARGS\n\n# /etc/x.conf\n[Service]\nEnvironmentFile=-/etc/default/etcd\n[Install]\nAlias=e\n";
        let lines = read_section(text, "Service");
        let exec = list_values(&lines, "ExecStart");
        assert_eq!(exec.len(), 1);
        let texts: Vec<String> = split_words(&exec[0]).unwrap().into_iter().map(|word| word.text).collect();
        assert_eq!(texts, ["/usr/bin/etcd", "--name", "x", "$ARGS"]);
        let reset = [("E", "a"), ("E", ""), ("E", "b")].map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(list_values(&reset, "E"), ["b"]);
    }

    #[test]
    fn variables_in_a_command_are_expanded_unless_it_has_a_colon_prefix() {
        let environment: BTreeMap<String, String> =
            [("ARGS", "--a 'b c' --d"), ("N", "n m")].map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let exec = ExecStart::parse("-@/usr/bin/etcd --name=${N} $ARGS $NONE $$x");
        let found = exec.expand_arguments(&environment).unwrap();
        let texts: Vec<&str> = found.iter().map(|argument| argument.text.as_str()).collect();
        assert_eq!(texts, ["/usr/bin/etcd", "--name=n m", "--a", "b c", "--d", "$x"]);
        assert_eq!(found[3].variable.as_deref(), Some("ARGS"));
        let exec = ExecStart::parse(":/bin/x $ARGS");
        assert_eq!(exec.expand_arguments(&environment).unwrap()[1].text, "$ARGS");
        assert!(ExecStart::parse("/bin/x 'a").expand_arguments(&environment).is_none());
    }
}
