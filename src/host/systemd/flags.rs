//! Flags in a command line or in a variable that holds a part of one.

use std::ops::Range;

use super::{Word, split_words};

/// One flag as written.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WrittenFlag {
    /// Its words.
    span: Range<usize>,
    /// Its value as written, with quotes; empty if it has none.
    value: Range<usize>,
    /// It has a value, in the same word or the next.
    valued: bool,
}

/// The range of the effective flag's value (the last one with its name) in `text`, and the text to write there. `None`: it is missing, or
/// its word is written in an unsupported way.
pub fn set(text: &str, key: &str, value: &str) -> Option<(Range<usize>, String)> {
    let flag = find(text, key)?.pop()?;
    if !flag.valued {
        return Some((flag.value, format!("={}", quoted(value, None)?)));
    }
    let open = text[flag.value.clone()].chars().next();
    Some((flag.value, quoted(value, open)?))
}

/// One more flag for the end of `text`.
pub fn add(text: &str, key: &str, value: &str) -> Option<String> {
    split_words(text)?;
    let blank = if text.is_empty() || text.ends_with(char::is_whitespace) { "" } else { " " };
    Some(format!("{blank}--{key}={}", quoted(value, None)?))
}

/// The places of a flag, with the blanks that part it from what follows; the last one first.
pub fn places(text: &str, key: &str) -> Option<Vec<Range<usize>>> {
    let mut found: Vec<Range<usize>> = find(text, key)?
        .into_iter()
        .map(|flag| {
            let rest = &text[flag.span.end..];
            let blanks = rest.len() - rest.trim_start_matches(' ').len();
            if blanks > 0 && !rest.trim_start_matches(' ').is_empty() {
                return flag.span.start..flag.span.end + blanks;
            }
            let before = text[..flag.span.start].trim_end_matches(' ').len();
            before..flag.span.end + blanks
        })
        .collect();
    found.reverse();
    Some(found)
}

/// Whether the word behind a flag is its value and not the next flag. `-1` is one: with `--quota-backend-bytes -1`, etcd has no quota.
pub fn is_value(word: &str) -> bool {
    !word.starts_with('-') || word.parse::<i64>().is_ok()
}

fn find(text: &str, key: &str) -> Option<Vec<WrittenFlag>> {
    let all = split_words(text)?;
    let mut found = Vec::new();
    for (index, word) in all.iter().enumerate() {
        let Some(flag) = word.text.strip_prefix("--").or_else(|| word.text.strip_prefix('-')) else {
            continue;
        };
        let (name, inside) = flag.split_once('=').map_or((flag, false), |(name, _)| (name, true));
        if name != key {
            continue;
        }
        found.push(if inside {
            WrittenFlag { span: word.start..word.end, value: behind_equals(text, word)?, valued: true }
        } else if text[word.start..word.end] != word.text {
            return None;
        } else if let Some(next) = all.get(index + 1).filter(|next| is_value(&next.text)) {
            WrittenFlag { span: word.start..next.end, value: next.start..next.end, valued: true }
        } else {
            WrittenFlag { span: word.start..word.end, value: word.end..word.end, valued: false }
        });
    }
    Some(found)
}

/// The value of `--key=value` if the quotes, if any, surround only the value.
fn behind_equals(text: &str, word: &Word) -> Option<Range<usize>> {
    let written = &text[word.start..word.end];
    let equals = written.find('=')?;
    let plain = !written[..equals].contains(['"', '\'', '\\']);
    plain.then_some(word.start + equals + 1..word.end)
}

/// The value as one word, in the existing quotes if possible.
fn quoted(value: &str, open: Option<char>) -> Option<String> {
    if value.contains(['\n', '\r', '\0']) {
        return None;
    }
    let plain = !value.contains(|c: char| c.is_whitespace() || "'\"\\;".contains(c));
    match open {
        Some(quote @ ('"' | '\'')) if !value.contains([quote, '\\']) => Some(format!("{quote}{value}{quote}")),
        _ if plain && !value.is_empty() => Some(value.to_owned()),
        _ => Some(format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(text: &str, key: &str, value: &str) -> Option<String> {
        let (place, shown) = set(text, key, value)?;
        let mut text = text.to_owned();
        text.replace_range(place, &shown);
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
            let once = changed(text, "name", "b").unwrap();
            assert_eq!(once, wanted);
            assert_eq!(changed(&once, "name", "b").unwrap(), wanted);
        }
        assert_eq!(changed("--name=a", "name", "b c").unwrap(), "--name=\"b c\"");
        assert_eq!(changed("--names=a", "name", "b"), None);
        assert_eq!(changed("'--name=a'", "name", "b"), None);
        assert_eq!(changed("--name='a", "name", "b"), None);
    }

    #[test]
    fn a_flag_goes_with_its_value_and_one_blank() {
        let gone = |text: &str| {
            let mut left = text.to_owned();
            for place in places(text, "discovery-srv").unwrap() {
                left.replace_range(place, "");
            }
            left
        };
        assert_eq!(gone("etcd --discovery-srv x --y"), "etcd --y");
        assert_eq!(gone("etcd --y --discovery-srv='x z'"), "etcd --y");
        assert_eq!(gone("--discovery-srv=x"), "");
        assert_eq!(gone("--discovery-srv=x --a --discovery-srv=y"), "--a");
        assert_eq!(gone("--discovery-srv-name=x"), "--discovery-srv-name=x");
    }
}
