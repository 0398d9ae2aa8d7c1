//! Writes YAML that kubectl reads back unchanged.
//!
//! kubectl follows YAML 1.1, in which `yes`, `010` and `1_000` are not strings. A YAML 1.2 library would leave some of them unquoted.

use serde_json::Value as Json;

use crate::base::printable::is_hidden;

/// The words that YAML 1.1 reads as a boolean or as null.
const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
/// Parsers accept a key of more than 1024 characters only after `? `.
const LONGEST_SIMPLE_KEY: usize = 1000;
const INDENT: &str = "  ";

/// The document in block style. It contains no control characters other than line feeds.
pub fn to_yaml(document: &Json) -> String {
    render_value(document).join("\n") + "\n"
}

fn render_value(value: &Json) -> Vec<String> {
    try_render_block(value).unwrap_or_else(|| render_scalar(value))
}

/// Only a map or list that is not empty has a block form.
fn try_render_block(value: &Json) -> Option<Vec<String>> {
    let lines: Vec<String> = match value {
        Json::Object(map) => map.iter().flat_map(|(key, value)| render_entry(key, value)).collect(),
        Json::Array(items) => items.iter().flat_map(|item| indent_after("- ", render_value(item))).collect(),
        _ => return None,
    };
    Some(lines).filter(|lines| !lines.is_empty())
}

fn render_entry(key: &str, value: &Json) -> Vec<String> {
    let key = quote_if_needed(key);
    let (mut lines, head) = if key.len() > LONGEST_SIMPLE_KEY {
        (vec![format!("? {key}")], ":".to_owned())
    } else {
        (Vec::new(), format!("{key}:"))
    };
    lines.extend(match try_render_block(value) {
        Some(nested) => indent_after(&head, std::iter::once(String::new()).chain(nested)),
        None => indent_after(&format!("{head} "), render_scalar(value)),
    });
    lines
}

/// Puts `head` before the first line, and indents the others.
fn indent_after(head: &str, lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let placed = |(number, line): (usize, String)| match number {
        0 => format!("{head}{line}"),
        _ if line.is_empty() => line,
        _ => format!("{INDENT}{line}"),
    };
    lines.into_iter().enumerate().map(placed).collect()
}

fn render_scalar(value: &Json) -> Vec<String> {
    match value {
        Json::String(text) => try_render_literal(text).unwrap_or_else(|| vec![quote_if_needed(text)]),
        other => vec![other.to_string()],
    }
}

/// A literal block needs several lines, without white space or characters that need quotes.
fn try_render_literal(text: &str) -> Option<Vec<String>> {
    let (header, body) = text.strip_suffix('\n').map_or(("|-", text), |body| ("|", body));
    let is_exact = text.contains('\n')
        && !text.starts_with([' ', '\n'])
        && !body.ends_with('\n')
        && body.split('\n').all(|line| !line.ends_with(' ') && !line.contains(needs_escape));
    is_exact.then(|| std::iter::once(header).chain(body.split('\n')).map(str::to_owned).collect())
}

/// A string on one line. Only simple words go without quotes.
fn quote_if_needed(text: &str) -> String {
    let is_word = text.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_./+=".contains(letter))
        && !KEYWORDS.iter().any(|keyword| text.eq_ignore_ascii_case(keyword));
    if is_word {
        return text.to_owned();
    }
    let mut quoted = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' | '\n' | '\r' | '\t' => quoted.extend(letter.escape_default()),
            '\u{10000}'.. if needs_escape(letter) => quoted.push_str(&format!("\\U{:08x}", u32::from(letter))),
            _ if needs_escape(letter) => quoted.push_str(&format!("\\u{:04x}", u32::from(letter))),
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
}

/// Whether a terminal would hide or obey the character, or YAML forbids it.
fn needs_escape(letter: char) -> bool {
    is_hidden(letter) || matches!(letter, '\u{fffe}' | '\u{ffff}')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn strings_that_yaml_1_1_reads_as_other_types_are_quoted() {
        for text in
            ["yes", "On", "N", "null", "~", "010", "1e3", "1_000", "0x1f", "1:30", ".inf", "2026-01-02", "<<", ""]
        {
            assert_eq!(to_yaml(&json!({ text: text })), format!("\"{text}\": \"{text}\"\n"));
        }
    }

    #[test]
    fn maps_lists_and_lines_are_blocks() {
        let document = json!({"a": {"b": [{"c": 1, "d": "x\n\n y\n"}, [true, null], "x\ny"], "e": {}}});
        let lines = [
            "a:",
            "  b:",
            "    - c: 1",
            "      d: |",
            "        x",
            "",
            "         y",
            "    - - true",
            "      - null",
            "    - |-",
            "      x",
            "      y",
            "  e: {}",
        ];
        assert_eq!(to_yaml(&document), lines.join("\n") + "\n");
    }

    fn text() -> impl Strategy<Value = String> {
        let any_characters = prop::collection::vec(any::<char>(), 0..6).prop_map(String::from_iter);
        prop_oneof![8 => "[-a1 \n:#\"]{0,8}", 4 => any_characters, 1 => Just("k".repeat(1100))]
    }

    fn document() -> impl Strategy<Value = Json> {
        let leaf = prop_oneof![4 => text().prop_map(Json::from), 1 => any::<i64>().prop_map(Json::from)];
        leaf.prop_recursive(3, 12, 3, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..3).prop_map(Json::Array),
                prop::collection::vec((text(), inner), 0..3).prop_map(|map| Json::Object(map.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn any_document_is_read_back_and_cannot_control_a_terminal(value in document()) {
            let document = json!({ "spec": value });
            let yaml = to_yaml(&document);
            prop_assert!(!yaml.contains(|letter: char| is_hidden(letter) && letter != '\n'));
            prop_assert_eq!(serde_yaml::from_str::<Json>(&yaml).unwrap(), document);
        }
    }
}
