//! Flags in a command line or in a variable that holds a part of one.

use std::ops::Range;

use super::{TextEdit, Word, split_words};

/// One flag as written.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WrittenFlag {
    /// Its words.
    span: Range<usize>,
    /// Its value as written, with quotes; empty if it has none.
    value: Range<usize>,
    /// In the same word or the next.
    has_value: bool,
}

/// Replaces the value of the last flag with this name. Fails if the flag is missing or uses unsupported syntax.
pub fn set_value(text: &str, key: &str, value: &str) -> Option<TextEdit> {
    let flag = find_flags(text, key)?.pop()?;
    let replacement = if flag.has_value {
        quote_value(value, text[flag.value.clone()].chars().next())?
    } else {
        format!("={}", quote_value(value, None)?)
    };
    Some(TextEdit { range: flag.value, replacement })
}

pub fn append(text: &str, key: &str, value: &str) -> Option<TextEdit> {
    split_words(text)?;
    let blank = if text.is_empty() || text.ends_with(char::is_whitespace) { "" } else { " " };
    Some(TextEdit::insert(text.len(), format!("{blank}--{key}={}", quote_value(value, None)?)))
}

/// Finds each occurrence of a flag, with the spaces that separate it from its neighbor. The last comes first, so that the
/// ranges can be deleted in order.
pub fn find_ranges(text: &str, key: &str) -> Option<Vec<Range<usize>>> {
    let mut ranges = Vec::new();
    for flag in find_flags(text, key)?.into_iter().rev() {
        let rest = text[flag.span.end..].trim_start_matches(' ');
        let end = text.len() - rest.len();

        let has_next_word = end > flag.span.end && !rest.is_empty();
        let start = if has_next_word { flag.span.start } else { text[..flag.span.start].trim_end_matches(' ').len() };
        ranges.push(start..end);
    }
    Some(ranges)
}

/// Whether the word after a flag is its value and not the next flag. `-1` is one: with `--quota-backend-bytes -1`, etcd has no quota.
pub fn is_value(word: &str) -> bool {
    !word.starts_with('-') || word.parse::<i64>().is_ok()
}

fn find_flags(text: &str, key: &str) -> Option<Vec<WrittenFlag>> {
    let words = split_words(text)?;
    let mut found = Vec::new();
    for (index, word) in words.iter().enumerate() {
        let Some(flag) = word.text.strip_prefix("--").or_else(|| word.text.strip_prefix('-')) else {
            continue;
        };
        let name = flag.split_once('=').map_or(flag, |(name, _)| name);
        if name != key {
            continue;
        }

        found.push(if flag.contains('=') {
            WrittenFlag { span: word.start..word.end, value: find_inline_value(text, word)?, has_value: true }
        } else if text[word.start..word.end] != word.text {
            return None;
        } else if let Some(next) = words.get(index + 1).filter(|next| is_value(&next.text)) {
            WrittenFlag { span: word.start..next.end, value: next.start..next.end, has_value: true }
        } else {
            WrittenFlag { span: word.start..word.end, value: word.end..word.end, has_value: false }
        });
    }
    Some(found)
}

/// The value of `--key=value` if the quotes, if any, surround only the value.
fn find_inline_value(text: &str, word: &Word) -> Option<Range<usize>> {
    let written = &text[word.start..word.end];
    let equals = written.find('=')?;
    let is_plain = !written[..equals].contains(['"', '\'', '\\']);
    is_plain.then_some(word.start + equals + 1..word.end)
}

/// Quotes the value as one word, in the quotes of the old value if possible.
fn quote_value(value: &str, old_first_char: Option<char>) -> Option<String> {
    if value.contains(['\n', '\r', '\0']) {
        return None;
    }
    let is_plain = !value.contains(|c: char| c.is_whitespace() || "'\"\\;".contains(c));
    match old_first_char {
        Some(quote @ ('"' | '\'')) if !value.contains([quote, '\\']) => Some(format!("{quote}{value}{quote}")),
        _ if is_plain && !value.is_empty() => Some(value.to_owned()),
        _ => Some(format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_flag(text: &str, key: &str, value: &str) -> Option<String> {
        let edit = set_value(text, key, value)?;
        let mut text = text.to_owned();
        edit.apply(&mut text);
        Some(text)
    }

    #[test]
    fn edit_preserves_flag_syntax() {
        for (text, wanted) in [
            ("etcd --name a --x", "etcd --name b --x"),
            ("etcd --name=a --x", "etcd --name=b --x"),
            ("etcd -name 'a' --x", "etcd -name 'b' --x"),
            ("etcd --name=\"a\"", "etcd --name=\"b\""),
            ("--name=one --name  two", "--name=one --name  b"),
            ("--name --x", "--name=b --x"),
            ("etcd --name -1 --x", "etcd --name b --x"),
        ] {
            let once = set_flag(text, "name", "b").unwrap();
            assert_eq!(once, wanted);
            assert_eq!(set_flag(&once, "name", "b").unwrap(), wanted);
        }
        assert_eq!(set_flag("--name=a", "name", "b c").unwrap(), "--name=\"b c\"");
        assert_eq!(set_flag("--names=a", "name", "b"), None);
        assert_eq!(set_flag("'--name=a'", "name", "b"), None);
        assert_eq!(set_flag("--name='a", "name", "b"), None);
    }

    #[test]
    fn a_flag_is_removed_with_its_value_and_one_space() {
        let remove = |text: &str| {
            let mut left = text.to_owned();
            for range in find_ranges(text, "discovery-srv").unwrap() {
                left.replace_range(range, "");
            }
            left
        };
        assert_eq!(remove("etcd --discovery-srv x --y"), "etcd --y");
        assert_eq!(remove("etcd --y --discovery-srv='x z'"), "etcd --y");
        assert_eq!(remove("--discovery-srv=x"), "");
        assert_eq!(remove("--discovery-srv=x --a --discovery-srv=y"), "--a");
        assert_eq!(remove("--discovery-srv-name=x"), "--discovery-srv-name=x");
    }
}
