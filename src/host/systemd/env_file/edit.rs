//! Edits environment files. An edit preserves all other bytes, and fails unless the result reads back as expected.

use std::ops::Range;

use super::{Assignment, EnvFile, Quote, double_quote, escape_in_double_quotes, format_line, read};

/// Changes the last assignment of `name`. Fails if there is none.
pub fn set(text: &str, name: &str, value: &str) -> Option<String> {
    let file = read(text);
    let old = file.last_assignment(name)?;
    if old.value == value {
        return Some(text.to_owned());
    }

    let raw = text.get(old.raw_value.clone())?;
    let replacement = match raw.trim().chars().next() {
        Some('\'') if !value.contains('\'') => format!("'{value}'"),
        first if !matches!(first, Some('"' | '\'')) && is_plain(value) => value.to_owned(),
        _ => double_quote(value),
    };

    let leading_whitespace = raw.len() - raw.trim_start_matches([' ', '\t']).len();
    let span = old.raw_value.start + leading_whitespace..old.raw_value.end;
    replace_and_verify(text, span, &replacement, &file, name, value)
}

/// Replaces a byte range of a variable's value, and keeps the quoting of the rest if possible. Fails if it is not set.
pub fn replace(text: &str, name: &str, part: Range<usize>, with: &str) -> Option<String> {
    let file = read(text);
    let old = file.last_assignment(name)?;
    let mut wanted = old.value.clone();
    wanted.get(part.clone())?;
    wanted.replace_range(part.clone(), with);

    let count_chars = |end: usize| old.value.get(..end).map(|before| before.chars().count());
    let first = count_chars(part.start)?;
    let end = count_chars(part.end)?;
    let location = match old.chars.get(first..end)? {
        [] => {
            let before = first.checked_sub(1).and_then(|last| old.chars.get(last));
            before.map(|c| (c.span.end..c.span.end, c.quote))
        }
        [head, rest @ ..] => {
            let last = rest.last().unwrap_or(head);
            let has_same_quotes = rest.iter().all(|c| c.quote == head.quote);
            has_same_quotes.then_some((head.span.start..last.span.end, head.quote))
        }
    };

    let in_place = location.and_then(|(span, quote)| {
        let replacement = match quote {
            Quote::Double => escape_in_double_quotes(with),
            Quote::Single if !with.contains('\'') => with.to_owned(),
            Quote::None if !with.contains(['\\', '\n', '\r']) => with.to_owned(),
            _ => return None,
        };
        replace_and_verify(text, span, &replacement, &file, name, &wanted)
    });
    in_place.or_else(|| set(text, name, &wanted))
}

/// Inserts a comment above the last assignment of `name`.
pub fn comment_above(text: &str, name: &str, comment: &str) -> Option<String> {
    let offset = read(text).last_assignment(name)?.lines.start;
    let mut changed = text.to_owned();
    changed.insert_str(offset, &format!("# {}\n", flatten_comment(comment)));
    Some(changed)
}

/// Some versions of systemd continue a comment that ends with a backslash.
fn flatten_comment(text: &str) -> String {
    text.replace(['\n', '\r', '\\'], " ").trim_end().to_owned()
}

/// Adds an assignment after the last one whose name has the prefix, or else at the end of the file.
pub fn add(text: &str, sibling_prefix: &str, name: &str, value: &str) -> Option<String> {
    let file = read(text);
    let sibling = file.values.iter().rev().find(|assignment| assignment.name.starts_with(sibling_prefix));
    let offset = sibling.map_or(text.len(), |assignment| assignment.lines.end);

    let is_unquoted = |sibling: &Assignment| sibling.chars.iter().all(|c| c.quote == Quote::None);
    let omits_quotes = sibling.is_some_and(is_unquoted) && is_plain(value);
    let mut line = if omits_quotes { format!("{name}={value}\n") } else { format_line(name, value) };
    if offset > 0 && !text[..offset].ends_with(['\n', '\r']) {
        line.insert(0, '\n');
    }
    let mut changed = text.to_owned();
    changed.insert_str(offset, &line);

    let mut expected = file.pairs();
    let index = file.values.iter().filter(|other| other.lines.end <= offset).count();
    expected.insert(index, (name, value));
    reads_back_as(&changed, &expected, &file).then_some(changed)
}

/// Turns every assignment of `name` into a comment.
pub fn comment_out(text: &str, name: &str) -> Option<String> {
    let file = read(text);
    let mut changed = text.to_owned();
    for assignment in file.values.iter().rev().filter(|assignment| assignment.name == name) {
        let lines = text.get(assignment.lines.clone())?;
        let body = lines.trim_end_matches(['\n', '\r']);
        let end = &lines[body.len()..];
        let comment = if body.contains(['\n', '\r']) || body.ends_with('\\') {
            format!("# {name}={}{end}", flatten_comment(&assignment.value))
        } else {
            format!("# {body}{end}")
        };
        changed.replace_range(assignment.lines.clone(), &comment);
    }

    let mut expected = file.pairs();
    expected.retain(|(other, _)| *other != name);
    reads_back_as(&changed, &expected, &file).then_some(changed)
}

/// Whether the value needs no quotes, both for systemd and for a shell that reads the same file.
fn is_plain(value: &str) -> bool {
    !value.is_empty() && value.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:,=@%+[]".contains(c))
}

/// Fails unless the replacement gives the variable this value and changes nothing else.
fn replace_and_verify(
    text: &str,
    span: Range<usize>,
    replacement: &str,
    original: &EnvFile,
    name: &str,
    value: &str,
) -> Option<String> {
    let mut changed = text.to_owned();
    changed.replace_range(span, replacement);

    let mut expected = original.pairs();
    *expected.iter_mut().rfind(|(other, _)| *other == name)? = (name, value);
    reads_back_as(&changed, &expected, original).then_some(changed)
}

/// Whether the text has exactly these assignments, and the same misleading lines as the original.
fn reads_back_as(text: &str, expected: &[(&str, &str)], original: &EnvFile) -> bool {
    let file = read(text);
    file.pairs() == expected && file.list_misleading_reasons() == original.list_misleading_reasons()
}
