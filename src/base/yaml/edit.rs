//! YAML edits that preserve formatting and comments.
//!
//! Each edit is verified by parsing the result. The functions return `None` if they cannot make exactly the requested
//! change.

use std::ops::Range;

use serde_json::Value;

use super::diagnostic::SourceFile;
use super::positions::{Positions, escape};

/// Builds a JSON pointer from path segments.
pub fn pointer<'s>(steps: impl IntoIterator<Item = &'s str>) -> String {
    steps.into_iter().map(|step| format!("/{}", escape(step))).collect()
}

/// The 1-based line number of a key or list item.
pub fn line_of(text: &str, pointer: &str) -> Option<usize> {
    let positions = positions(text)?;
    let span = positions.key(pointer).or_else(|| positions.value(pointer))?;
    Some(text.get(..span.start)?.matches('\n').count() + 1)
}

/// Sets a string value, keeping the existing quoting style. A missing key is added if it is at most two levels deep.
pub fn set(text: &str, pointer: &str, value: &str) -> Option<String> {
    replace(text, pointer, value.into(), |old| quoting_candidates(value, old))
}

/// Like `set`, for a number or boolean, which keeps its type.
pub fn set_plain(text: &str, pointer: &str, value: &str) -> Option<String> {
    replace(text, pointer, serde_yaml::from_str(value).ok()?, |_| vec![value.to_owned()])
}

fn replace(text: &str, pointer: &str, new: Value, spellings: impl Fn(&str) -> Vec<String>) -> Option<String> {
    let mut wanted = read(text)?;
    let Some(old) = wanted.pointer_mut(pointer) else {
        return add(text, pointer, new, &spellings(""));
    };
    if *old == new {
        return Some(text.to_owned());
    }
    *old = new;
    let span = scalar_span(text, pointer)?;
    let gap = if text[..span.start].ends_with(':') { " " } else { "" };
    let values = spellings(&text[span.clone()]).into_iter().map(|value| format!("{gap}{value}"));
    apply_verified_edit(text, &span, values, &wanted)
}

/// The document with a new key. A top-level key or a new section goes to the end.
fn add(text: &str, pointer: &str, new: Value, spellings: &[String]) -> Option<String> {
    let mut wanted = read(text)?;
    let top = wanted.as_object_mut()?;
    let end = text.len()..text.len();
    let begin = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };

    let steps: Vec<String> = pointer.strip_prefix('/')?.split('/').map(unescape).collect();
    match steps.as_slice() {
        [key] => {
            top.insert(key.clone(), new);
            apply_verified_edit(text, &end, spellings.iter().map(|value| format!("{begin}{key}: {value}\n")), &wanted)
        }
        [section, key] if !top.contains_key(section) => {
            top.insert(section.clone(), serde_json::json!({ key: new }));
            let lines = spellings.iter().map(|value| format!("{begin}{section}:\n  {key}: {value}\n"));
            apply_verified_edit(text, &end, lines, &wanted)
        }
        [section, key] => {
            let entries = top.get_mut(section)?.as_object_mut()?;
            let sibling = self::pointer([section.as_str(), entries.keys().next()?.as_str()]);
            entries.insert(key.clone(), new);
            let start = positions(text)?.key(&sibling)?.start;
            let indent = &text[line_span(text, &(start..start)).start..start];
            let block_or_flow = |value| [format!("{key}: {value}\n{indent}"), format!("{key}: {value}, ")];
            apply_verified_edit(text, &(start..start), spellings.iter().flat_map(block_or_flow), &wanted)
        }
        _ => None,
    }
}

/// The document with one more entry in a mapping that is not empty. `body` is its value, as YAML on one line.
/// If `inner` names a key, the value is a mapping with that key alone.
pub fn add_entry(text: &str, mapping: &str, key: &str, inner: Option<&str>, body: &str) -> Option<String> {
    let spelled = |key: &str| {
        let is_plain = serde_yaml::from_str::<Value>(key).is_ok_and(|read| read == key) && !key.contains(':');
        if is_plain { key.to_owned() } else { Value::from(key).to_string() }
    };
    let name = spelled(key);
    let flow = inner.map_or_else(|| body.to_owned(), |inner| format!("{{{}: {body}}}", spelled(inner)));

    let mut wanted = read(text)?;
    let entries = wanted.pointer_mut(mapping)?.as_object_mut()?;
    let positions = positions(text)?;
    let starts = entries.keys().filter_map(|key| positions.key(&format!("{mapping}{}", pointer([key.as_str()]))));
    let starts: Vec<usize> = starts.map(|span| span.start).collect();
    let first = *starts.iter().min()?;
    let last = *starts.iter().max()?;
    entries.insert(key.to_owned(), serde_yaml::from_str(&flow).ok()?);

    if is_flow_style(text, mapping)? {
        return apply_verified_edit(text, &(first..first), [format!("{name}: {flow}, ")], &wanted);
    }

    let indent = &text[line_span(text, &(first..first)).start..first];
    let entry = match inner {
        Some(inner) => format!("{indent}{name}:\n{indent}  {}: {body}\n", spelled(inner)),
        None => format!("{indent}{name}: {body}\n"),
    };

    // After the last entry if that has only one line, otherwise before the first.
    let end = line_span(text, &(last..last)).end;
    let start = line_span(text, &(first..first)).start;
    apply_verified_edit(text, &(end..end), [entry.clone()], &wanted)
        .or_else(|| apply_verified_edit(text, &(start..start), [entry], &wanted))
}

/// Inserts a list item after the one at `pointer`.
pub fn insert_after(text: &str, pointer: &str, value: &str) -> Option<String> {
    let mut wanted = read(text)?;
    let (list, index) = pointer.rsplit_once('/')?;
    let items = wanted.pointer_mut(list)?.as_array_mut()?;
    let next = index.parse::<usize>().ok()? + 1;
    if next > items.len() {
        return None;
    }
    items.insert(next, value.into());
    let item = scalar_span(text, pointer)?;
    let spellings = quoting_candidates(value, &text[item.clone()]).into_iter();
    if is_flow_style(text, list)? {
        return apply_verified_edit(text, &(item.end..item.end), spellings.map(|value| format!(", {value}")), &wanted);
    }
    let line = line_span(text, &item);
    let begin = if text[line.clone()].ends_with('\n') { "" } else { "\n" };
    let lead = &text[line.start..item.start];
    apply_verified_edit(text, &(line.end..line.end), spellings.map(|value| format!("{begin}{lead}{value}\n")), &wanted)
}

/// Comments out the line of an entry or list item.
pub fn comment_out(text: &str, pointer: &str) -> Option<String> {
    let Some(wanted) = parse_without_entry(text, pointer)? else {
        return Some(text.to_owned());
    };
    let line = line_span(text, &entry_span(&positions(text)?, text, pointer)?);
    let indent = text[line.clone()].len() - text[line.clone()].trim_start_matches(' ').len();
    let begin = line.start + indent;
    apply_verified_edit(text, &(begin..begin), ["# ".to_owned()], &wanted)
}

/// Removes an entry or list item, along with its lines in block style or its comma in flow style.
pub fn remove(text: &str, pointer: &str) -> Option<String> {
    let Some(wanted) = parse_without_entry(text, pointer)? else {
        return Some(text.to_owned());
    };
    let own = entry_span(&positions(text)?, text, pointer)?;
    let span = if !is_flow_style(text, pointer.rsplit_once('/')?.0)? {
        line_span(text, &own)
    } else if let Some(rest) = text[own.end..].trim_start().strip_prefix(',') {
        own.start..text.len() - rest.trim_start().len()
    } else {
        text[..own.start].trim_end().trim_end_matches(',').len()..own.end
    };
    apply_verified_edit(text, &span, [String::new()], &wanted)
}

fn read(text: &str) -> Option<Value> {
    let value: Value = serde_yaml::from_str(text).ok()?;
    Some(if value.is_null() { Value::Object(serde_json::Map::new()) } else { value })
}

fn positions(text: &str) -> Option<Positions> {
    Positions::parse(&SourceFile::new("", text)).ok()
}

/// Parses the document and drops the value at `pointer`. Returns `Some(None)` if there is no such value.
#[expect(clippy::option_option, reason = "absent and unreadable are told apart")]
fn parse_without_entry(text: &str, pointer: &str) -> Option<Option<Value>> {
    let mut document = read(text)?;
    let (parent, step) = pointer.rsplit_once('/')?;
    let removed = match document.pointer_mut(parent) {
        Some(Value::Object(entries)) => entries.remove(&unescape(step)),
        Some(Value::Array(items)) => {
            let index = step.parse().ok().filter(|index| *index < items.len());
            index.map(|index: usize| items.remove(index))
        }
        _ => None,
    };
    Some(removed.map(|_| document))
}

fn unescape(step: &str) -> String {
    step.replace("~1", "/").replace("~0", "~")
}

/// The span of a single-line value. An omitted value has an empty span after the colon.
fn scalar_span(text: &str, pointer: &str) -> Option<Range<usize>> {
    let positions = positions(text)?;
    let value = positions.value(pointer)?;
    if value.is_empty() {
        let key = positions.key(pointer)?;
        let behind = key.end + text.get(key.end..)?.find(':')? + 1;
        return Some(behind..behind);
    }
    (!text.get(value.clone())?.contains('\n')).then_some(value)
}

/// The span of a list item, or of a mapping entry including its key.
fn entry_span(positions: &Positions, text: &str, pointer: &str) -> Option<Range<usize>> {
    let value = positions.value(pointer)?;
    let key = positions.key(pointer).unwrap_or_else(|| value.clone());
    // The parser places an omitted value after the whitespace that follows its key.
    let length = text.get(key.start..value.end.max(key.end))?.trim_end().len();
    Some(key.start..key.start + length)
}

fn is_flow_style(text: &str, pointer: &str) -> Option<bool> {
    let span = positions(text)?.value(pointer)?;
    Some(text.get(span)?.starts_with(['[', '{']))
}

/// Extends a span to full lines, including the final newline.
fn line_span(text: &str, span: &Range<usize>) -> Range<usize> {
    let start = text[..span.start].rfind('\n').map_or(0, |end| end + 1);
    let end = text[span.end..].find('\n').map_or(text.len(), |end| span.end + end + 1);
    start..end
}

/// The possible YAML forms of `value`, with the style of `old` first. A bare word is quoted, because other parsers read
/// `no` and `y` as booleans.
fn quoting_candidates(value: &str, old: &str) -> Vec<String> {
    let single = format!("'{}'", value.replace('\'', "''"));
    let double = Value::from(value).to_string();
    match old.chars().next() {
        Some('"') => vec![double, single],
        Some(first) if first != '\'' && value.contains(['=', '/']) => vec![value.to_owned(), single, double],
        _ => vec![single, double],
    }
}

/// Replaces `span` with the first of `parts` that makes the document parse to `wanted`.
fn apply_verified_edit(
    text: &str,
    span: &Range<usize>,
    parts: impl IntoIterator<Item = String>,
    wanted: &Value,
) -> Option<String> {
    parts.into_iter().find_map(|part| {
        let mut changed = text.to_owned();
        changed.replace_range(span.clone(), &part);
        (read(&changed)? == *wanted).then_some(changed)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const TEXT: &str = "a:\n  # first\n  - --x=1 # why\n  - \"--y=2\"  # quoted\n  - z\nb: {c: [p=1, q]}\n";

    #[test]
    fn one_value_changes_and_its_comment_stays() {
        for (text, wanted) in [
            ("name: a # mine\nx: 1\n", "name: 'b' # mine\nx: 1\n"),
            ("# top\nname:   \"a\"\r\nx: 1", "# top\nname:   \"b\"\r\nx: 1"),
            ("x: 1", "x: 1\nname: 'b'\n"),
            ("# nothing yet\n", "# nothing yet\nname: 'b'\n"),
            ("name:\nx: 1\n", "name: 'b'\nx: 1\n"),
            ("name: \"a\\\"\" # mine\n", "name: \"b\" # mine\n"),
            ("name: 'it''s' # mine\n# x's\nx: 1\n", "name: 'b' # mine\n# x's\nx: 1\n"),
            ("{\"name\": \"a\"}", "{\"name\": \"b\"}"),
        ] {
            let once = set(text, "/name", "b").unwrap();
            assert_eq!(once, wanted);
            assert_eq!(set(&once, "/name", "b").unwrap(), wanted);
        }
        for text in ["- a\n", "name: >\n  a\n", "name: a\nname: c\n", "name: &x a\ny: *x\n"] {
            assert_eq!(set(text, "/name", "b"), None, "{text}");
        }
        assert_eq!(set("{\"name\": \"a\"}", "/log", "b"), None);
        assert_eq!(set_plain("n: 5 # why\n", "/n", "7").unwrap(), "n: 7 # why\n");
    }

    #[test]
    fn edits_preserve_quoting_style() {
        assert_eq!(set(TEXT, "/a/0", "--x=a,b=c").unwrap(), TEXT.replace("--x=1", "--x=a,b=c"));
        assert_eq!(set(TEXT, "/a/1", "--y=3: 3 # no").unwrap(), TEXT.replace("--y=2", "--y=3: 3 # no"));
        assert_eq!(set(TEXT, "/a/0", "--y=3: 3 # no").unwrap(), TEXT.replace("--x=1", "'--y=3: 3 # no'"));
        assert_eq!(set(TEXT, "/b/c/0", "r=1").unwrap(), TEXT.replace("p=1", "r=1"));
        assert_eq!(set(TEXT, "/a/7", "r"), None);
        assert_eq!((line_of(TEXT, "/a/1"), line_of(TEXT, "/b/c")), (Some(4), Some(6)));
    }

    #[test]
    fn entries_can_be_added_and_removed() {
        let more = insert_after(TEXT, "/a/2", "--n=true").unwrap();
        assert_eq!(more, TEXT.replace("  - z\n", "  - z\n  - --n=true\n"));
        assert_eq!(insert_after("a:\n- z/", "/a/0", "y/").unwrap(), "a:\n- z/\n- y/\n");
        assert_eq!(insert_after(TEXT, "/b/c/0", "r=1").unwrap(), TEXT.replace("p=1", "p=1, r=1"));
        assert_eq!(comment_out(TEXT, "/a/0").unwrap(), TEXT.replace("- --x=1 # why", "# - --x=1 # why"));
        assert_eq!(comment_out(TEXT, "/b/c/1"), None, "on one line with others");
        assert_eq!(comment_out("a: 1\nd: x # y\nb: 2\n", "/d").unwrap(), "a: 1\n# d: x # y\nb: 2\n");
        assert_eq!(comment_out("a: 1\n", "/d").unwrap(), "a: 1\n");
        assert_eq!(comment_out("d: 1\n", "/d").unwrap(), "# d: 1\n");
        assert_eq!(comment_out("{d: 1, e: 2}\n", "/d"), None);
        assert_eq!(remove(TEXT, "/a/1").unwrap(), TEXT.replace("  - \"--y=2\"  # quoted\n", ""));
        assert_eq!(remove(TEXT, "/b/c/0").unwrap(), TEXT.replace("p=1, ", ""));
        assert_eq!(remove(TEXT, "/b/c/1").unwrap(), TEXT.replace(", q", ""));
        assert_eq!(remove("- a: 1\n  b: 2\n", "/0/a"), None, "the dash would go as well");
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn set_changes_only_the_target_value(
            pieces in proptest::collection::vec(
                select(vec!["name: a\n", "name: \"q\" # c\n", "x: 1\n", "# c\n", "s:\n  name: z\n", "l:\n- name: k\n", "t: |\n  name: u\n", "\n", "é: ü\n", "name:\n"]),
                0..8,
            ),
            value in select(vec!["v", "no", "1", "it's", "a=http://[::1]:1,b=%x", "", "\"\\"]),
        ) {
            let text = pieces.concat();
            if let Some(changed) = set(&text, "/name", value) {
                prop_assert_eq!(&read(&changed).unwrap()["name"], value);
                prop_assert_eq!(set(&changed, "/name", value), Some(changed.clone()));
                let differing = text.lines().filter(|line| !changed.lines().any(|other| other == *line)).count();
                prop_assert!(differing <= 1, "{} {}", text, changed);
            }
        }
    }
}
