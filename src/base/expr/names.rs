//! Tokenizes expressions and validates their function, filter and test names.

use std::ops::Range;

use super::{CLOSE, ExprError, FILTERS};
use crate::base::suggest::closest_match;

/// The functions that an expression may call.
pub const FUNCTIONS: &str = "range dict";

/// The tests allowed after `is`.
pub const TESTS: &str = "\
    boolean defined divisibleby endingwith eq equalto even false filter float ge greaterthan gt in int integer \
    iterable le lessthan lower lt mapping ne none number odd sameas sequence startingwith string test true undefined \
    upper";

/// Checks that each function, filter and test in a well-formed expression is known.
pub(super) fn check_names(text: &str) -> Result<(), ExprError> {
    let tokens = tokenize(text);
    for (position, range) in tokens.iter().enumerate() {
        let word = &text[range.clone()];
        if !word.starts_with(|c: char| c.is_alphabetic() || c == '_') {
            continue;
        }
        let before = |back: usize| position.checked_sub(back).map_or("", |index| &text[tokens[index].clone()]);
        let is_called = tokens.get(position + 1).is_some_and(|next| &text[next.clone()] == "(");
        let is_test = before(1) == "is" || (before(1) == "not" && before(2) == "is");
        if before(1) == "|" {
            require_known_name("filter", word, range, FILTERS.iter().map(|(name, _)| *name))?;
        } else if is_test && word != "not" {
            require_known_name("test", word, range, TESTS.split(' '))?;
        } else if is_called && before(1) != "." && !OPERATORS.contains(&word) {
            require_known_name("function", word, range, FUNCTIONS.split(' '))?;
        }
    }
    Ok(())
}

/// Keywords that can precede `(` without being a function call.
const OPERATORS: &[&str] = &["and", "or", "not", "in", "is", "if", "else"];

fn require_known_name(
    what: &str,
    name: &str,
    range: &Range<usize>,
    names: impl Iterator<Item = &'static str> + Clone,
) -> Result<(), ExprError> {
    if names.clone().any(|known| known == name) {
        return Ok(());
    }
    Err(ExprError {
        message: format!("unknown {what} `{name}`"),
        range: range.clone(),
        hint: closest_match(name, names).map(|near| format!("did you mean `{near}`?")),
    })
}

/// The number of bytes before the `}}` that closes an expression; braces and strings inside it do not close it.
pub(super) fn find_closing_braces(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    for range in tokenize(text) {
        match &text[range.clone()] {
            "{" => depth += 1,
            "}" if depth > 0 => depth -= 1,
            "}" if text[range.start..].starts_with(CLOSE) => return Some(range.start),
            _ => {}
        }
    }
    None
}

/// Rewrites each slice as an index with the same variables: `a[1:n]` becomes `a[1 or n]`. Returns `None` if there is no
/// slice.
pub(super) fn replace_slices(text: &str) -> Option<String> {
    let tokens = tokenize(text);
    let word = |position: usize| tokens.get(position).map_or("", |range| &text[range.clone()]);
    let mut brackets = Vec::new();
    let mut rewritten = String::new();
    let mut done = 0;
    for (position, range) in tokens.iter().enumerate() {
        match word(position) {
            open @ ("(" | "[" | "{") => brackets.push(open),
            ")" | "]" | "}" => _ = brackets.pop(),
            ":" if brackets.last() == Some(&"[") => {
                let before = if matches!(word(position - 1), "[" | ":") { "0" } else { "" };
                let after = if word(position + 1) == "]" { "0" } else { "" };
                rewritten.push_str(&format!("{}{before} or {after}", &text[done..range.start]));
                done = range.end;
            }
            _ => {}
        }
    }
    (done > 0).then(|| rewritten + &text[done..])
}

/// Returns the span of each identifier, literal and punctuation character.
fn tokenize(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut letters = text.char_indices().peekable();
    while let Some((start, letter)) = letters.next() {
        if letter.is_whitespace() {
            continue;
        }

        let mut end = start + letter.len_utf8();
        if letter == '"' || letter == '\'' {
            let mut escaped = false;
            for (index, inner) in letters.by_ref() {
                end = index + inner.len_utf8();
                if inner == letter && !escaped {
                    break;
                }
                escaped = inner == '\\' && !escaped;
            }
        } else if is_identifier_char(letter) {
            while let Some((index, inner)) = letters.next_if(|(_, inner)| is_identifier_char(*inner)) {
                end = index + inner.len_utf8();
            }
        }
        found.push(start..end);
    }
    found
}

fn is_identifier_char(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}
