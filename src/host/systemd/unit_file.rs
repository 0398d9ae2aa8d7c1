//! Parses and edits unit files and drop-ins. An edit preserves all other bytes.

use std::ops::Range;

use super::env_file::line_number;
use super::{Word, split_words};

/// One `Key=value` of a unit file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directive {
    pub section: String,
    pub key: String,
    /// Continuation lines joined by a blank, as systemd does.
    pub value: String,
    /// Includes the final line break.
    pub lines: Range<usize>,
    /// For each byte of the value, its range in the file.
    spans: Vec<Range<usize>>,
}

/// A logical line being put together.
#[derive(Default)]
struct OpenLine {
    start: usize,
    text: String,
    spans: Vec<Range<usize>>,
}

impl OpenLine {
    fn push(&mut self, letter: char, span: &Range<usize>) {
        self.text.push(letter);
        self.spans.extend(std::iter::repeat_n(span.clone(), letter.len_utf8()));
    }
}

pub fn read(text: &str) -> Vec<Directive> {
    let mut found = Vec::new();
    let mut section = String::new();
    let mut open: Option<OpenLine> = None;
    let mut at = 0;
    for raw in text.split_inclusive('\n') {
        let start = at;
        let end = at + raw.len();
        at = end;
        let line = raw.trim_end_matches(['\n', '\r']);
        if line.trim_start().starts_with(['#', ';']) {
            continue;
        }

        let current = open.get_or_insert_with(|| OpenLine { start, ..OpenLine::default() });
        let body = line.strip_suffix('\\').unwrap_or(line);
        for (offset, letter) in body.char_indices() {
            let span = start + offset..start + offset + letter.len_utf8();
            current.push(letter, &span);
        }
        if line.ends_with('\\') {
            current.push(' ', &(start + body.len()..end));
            continue;
        }
        if let Some(open) = open.take() {
            finish_line(&open, end, &mut section, &mut found);
        }
    }

    if let Some(open) = open.take() {
        finish_line(&open, text.len(), &mut section, &mut found);
    }
    found
}

fn finish_line(open: &OpenLine, end: usize, section: &mut String, found: &mut Vec<Directive>) {
    let whole = open.text.trim();
    if whole.starts_with('[') {
        whole.trim_matches(['[', ']']).clone_into(section);
        return;
    }
    let Some(equals) = open.text.find('=') else {
        return;
    };

    let raw_value = &open.text[equals + 1..];
    let start = equals + 1 + (raw_value.len() - raw_value.trim_start().len());
    let value = open.text[start.min(open.text.len())..].trim_end().to_owned();
    found.push(Directive {
        section: section.clone(),
        key: open.text[..equals].trim().to_owned(),
        spans: open.spans[start..start + value.len()].to_vec(),
        value,
        lines: open.start..end,
    });
}

impl Directive {
    /// The number of the directive's line that contains the word, or else of its first line.
    pub fn find_line_with(&self, text: &str, word: &str) -> usize {
        let first = line_number(text, self.lines.start);
        let own = text.get(self.lines.clone()).unwrap_or_default();
        let has_word = |line: &str| !line.trim_start().starts_with(['#', ';']) && line.contains(word);
        first + own.lines().position(has_word).unwrap_or(0)
    }

    fn is_service_key(&self, key: &str) -> bool {
        self.section == "Service" && self.key == key
    }
}

/// Finds the last directive in `[Service]` that has this key and a value.
pub fn find_last_directive(text: &str, key: &str) -> Option<Directive> {
    read(text).into_iter().rfind(|entry| entry.is_service_key(key) && !entry.value.is_empty())
}

/// Replaces a byte range of a directive's value with text in unit file syntax. Fails unless the result reads back as
/// expected.
pub fn replace(text: &str, entry: &Directive, part: Range<usize>, with: &str) -> Option<String> {
    let mut expected = read(text);
    let index = expected.iter().position(|other| other.lines == entry.lines)?;
    let mut wanted = entry.value.clone();
    wanted.get(part.clone())?;
    wanted.replace_range(part.clone(), with);

    let start = match entry.spans.get(part.start) {
        Some(span) => span.start,
        None => entry.spans.last()?.end,
    };
    let end = entry.spans.get(part)?.last().map_or(start, |span| span.end);
    let mut changed = text.to_owned();
    changed.replace_range(start..end, with);

    wanted.trim().clone_into(&mut expected.get_mut(index)?.value);
    have_same_content(&read(&changed), &expected).then_some(changed)
}

/// Ignores the positions in the file.
fn have_same_content(left: &[Directive], right: &[Directive]) -> bool {
    left.len() == right.len()
        && left.iter().zip(right).all(|(a, b)| a.section == b.section && a.key == b.key && a.value == b.value)
}

/// Adds lines after a directive, or else to a `[Service]` section at the end of the file.
pub fn add_lines(text: &str, after: Option<&Directive>, lines: &str) -> String {
    let mut changed = text.to_owned();
    if let Some(entry) = after {
        let gap = if text[..entry.lines.end].ends_with('\n') { "" } else { "\n" };
        changed.insert_str(entry.lines.end, &format!("{gap}{lines}"));
        return changed;
    }

    if !changed.is_empty() && !changed.ends_with('\n') {
        changed.push('\n');
    }
    let ends_in_service = read(text).last().is_some_and(|entry| entry.section == "Service");
    if !ends_in_service {
        changed.push_str("[Service]\n");
    }
    changed.push_str(lines);
    changed
}

/// One `NAME=value` in an `Environment=` directive.
pub struct UnitVariable {
    pub directive: Directive,
    /// Its offsets are those in the directive's value.
    pub word: Word,
    pub value: String,
}

/// Finds the last assignment of a variable that no empty `Environment=` resets.
pub fn find_variable(text: &str, name: &str) -> Option<UnitVariable> {
    let entries = read(text);
    let after_reset = entries
        .iter()
        .rposition(|entry| entry.is_service_key("Environment") && entry.value.is_empty())
        .map_or(0, |reset| reset + 1);

    let in_effect = entries.into_iter().skip(after_reset).filter(|entry| entry.is_service_key("Environment"));
    for directive in in_effect.rev() {
        for word in split_words(&directive.value).unwrap_or_default().into_iter().rev() {
            if let Some(value) = word.text.strip_prefix(name).and_then(|rest| rest.strip_prefix('=')) {
                let value = value.to_owned();
                return Some(UnitVariable { directive, word, value });
            }
        }
    }
    None
}

/// Changes a variable of `Environment=`, in its existing quotes if possible. The caller escapes `%` in `value`.
/// Fails if the variable is not set in this file, or cannot be changed safely.
pub fn set_variable(text: &str, name: &str, value: &str) -> Option<String> {
    let UnitVariable { directive, word, .. } = find_variable(text, name)?;
    let written = directive.value.get(word.start..word.end)?;
    let quote = written.chars().next().filter(|first| matches!(first, '"' | '\''));
    let is_plain = !value.is_empty() && !value.contains(|c: char| c.is_whitespace() || "\"'\\".contains(c));
    let with = match quote {
        Some('\'') if !value.contains(['\'', '\\']) => format!("'{name}={value}'"),
        None if is_plain => format!("{name}={value}"),
        _ => quote_assignment(name, value),
    };
    replace(text, &directive, word.start..word.end, &with)
}

/// Replaces a byte range of a variable's value. Unlike `set_variable`, this keeps continuation lines if possible.
pub fn replace_in_variable(text: &str, name: &str, part: Range<usize>, with: &str) -> Option<String> {
    let UnitVariable { directive, word, mut value } = find_variable(text, name)?;
    let written = directive.value.get(word.start..word.end)?;

    // Without escapes, the offsets in the value are also those in the file.
    if !written.contains('\\')
        && !with.contains(['"', '\'', '\\'])
        && let Some(start) = written.find(&word.text)
    {
        let value_start = word.start + start + name.len() + 1;
        return replace(text, &directive, value_start + part.start..value_start + part.end, with);
    }

    value.get(part.clone())?;
    value.replace_range(part, with);
    set_variable(text, name, &value)
}

/// `"NAME=value"`, for `Environment=`.
pub fn quote_assignment(name: &str, value: &str) -> String {
    format!("\"{name}={}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Removes every assignment of a variable from `Environment=`, and keeps the old text in a comment above.
pub fn remove_variable(text: &str, name: &str) -> Option<String> {
    let mut changed = text.to_owned();
    while let Some(UnitVariable { directive, word, .. }) = find_variable(&changed, name) {
        let comment = format!("# Environment={}\n", directive.value.get(word.start..word.end)?.replace('\\', " "));
        if split_words(&directive.value)?.len() == 1 {
            changed.replace_range(directive.lines.clone(), &comment);
            continue;
        }

        let rest = directive.value.get(word.end..)?;
        let blanks = rest.len() - rest.trim_start().len();
        let part = if blanks > 0 && !rest.trim().is_empty() {
            word.start..word.end + blanks
        } else {
            directive.value.get(..word.start)?.trim_end().len()..word.end
        };
        changed = replace(&changed, &directive, part, "")?;
        changed.insert_str(directive.lines.start, &comment);
    }
    Some(changed)
}

#[cfg(test)]
mod tests;
