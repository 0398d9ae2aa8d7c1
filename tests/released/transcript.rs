//! The answers of a released program to commands, compared with today's.
//!
//! `$ WORDS` is a command, with its variables first; `exit N` its code. The lines after it describe its JSON: the path of each value and
//! its type, or for `=$ WORDS` the value itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::lab::Finished;

/// With this variable the transcripts are written again, by the program that it names: the released one.
const RELEASED: &str = "ETCDOPS_RELEASED";

pub fn is_recording() -> bool {
    std::env::var_os(RELEASED).is_some()
}

pub fn program() -> PathBuf {
    std::env::var_os(RELEASED).map_or_else(|| crate::support::cli::binary_path().to_owned(), PathBuf::from)
}

/// A command of a transcript.
pub struct Asked<'t> {
    pub variables: Vec<(&'t str, &'t str)>,
    pub words: Vec<&'t str>,
    /// Its values count, not only their types.
    exact: bool,
    line: &'t str,
    expected: Vec<&'t str>,
}

fn read(text: &str) -> Vec<Asked<'_>> {
    let blocks = text.split("\n\n").filter(|block| block.contains("$ "));
    let asked = blocks.map(|block| {
        let mut lines = block.lines().skip_while(|line| !line.contains("$ "));
        let line = lines.next().unwrap();
        let (mark, command) = line.split_once("$ ").unwrap();
        let words: Vec<&str> = command.split(' ').collect();
        let is_variable = |word: &&&str| word.starts_with("ETCD") && word.contains('=');
        let count = words.iter().take_while(is_variable).count();
        Asked {
            variables: words[..count].iter().filter_map(|word| word.split_once('=')).collect(),
            words: words[count..].to_vec(),
            exact: mark == "=",
            line,
            expected: lines.collect(),
        }
    });
    asked.collect()
}

/// Asks each command of a transcript again, and collects what is missing in its answer.
#[track_caller]
pub fn holds(path: &Path, mut ask: impl FnMut(&Asked<'_>) -> Finished) {
    let text = std::fs::read_to_string(path).unwrap();
    let (mut wrong, mut anew) = (String::new(), Vec::new());
    for asked in read(&text) {
        let response = ask(&asked);
        let mut found = vec![format!("exit {}", response.code.unwrap_or(-1))];
        found.extend(values(&response.stdout, asked.exact));
        let missing: Vec<&&str> = asked.expected.iter().filter(|line| !has(&found, line)).collect();
        if !missing.is_empty() {
            wrong.push_str(&format!("\n{}\n  missing: {missing:#?}\n{}", asked.line, response.stderr));
        }
        anew.push(format!("{}\n{}\n", asked.line, found.join("\n")));
    }
    if is_recording() {
        etcdops::base::files::write_private(path, anew.join("\n").as_bytes()).unwrap();
        return;
    }
    assert!(wrong.is_empty(), "{wrong}");
}

/// A null may have become a value, and the other way round. An empty list may have gained items.
fn has(found: &[String], line: &str) -> bool {
    let path = |line: &str| line.split_once(": ").map(|(path, _)| path.to_owned());
    let same = |other: &String| {
        other == line
            || line.strip_suffix(": a list").is_some_and(|list| other.starts_with(&format!("{list}[]")))
            || path(other).is_some_and(|other| Some(other) == path(line))
                && (other.ends_with(": null") || line.ends_with(": null"))
    };
    found.iter().any(same)
}

/// The paths of all values of JSON documents, one after another, with their types or themselves; nothing for other text.
fn values(text: &str, exact: bool) -> Vec<String> {
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for document in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
        let Ok(document) = document else { return Vec::new() };
        walk("", &document, exact, &mut found);
    }
    let known = |kinds: BTreeSet<String>| {
        let only_null = kinds.len() == 1;
        kinds.into_iter().filter(move |kind| only_null || kind != "null")
    };
    let lines = found.into_iter().flat_map(|(path, kinds)| known(kinds).map(move |kind| format!("{path}: {kind}")));
    lines.collect()
}

fn walk(path: &str, value: &Value, exact: bool, found: &mut BTreeMap<String, BTreeSet<String>>) {
    let kind = match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                walk(&path, value, exact, found);
            }
            return;
        }
        Value::Array(items) if exact => {
            for (place, item) in items.iter().enumerate() {
                // The entries of a table go by their key.
                let place = item["key"].as_str().map_or_else(|| place.to_string(), str::to_owned);
                walk(&format!("{path}[{place}]"), item, exact, found);
            }
            return;
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                walk(&format!("{path}[]"), item, exact, found);
            }
            return;
        }
        value if exact => value.to_string(),
        Value::Null => "null".to_owned(),
        Value::Array(_) => "a list".to_owned(),
        Value::Bool(_) => "a bool".to_owned(),
        Value::Number(_) => "a number".to_owned(),
        Value::String(_) => "a text".to_owned(),
    };
    found.entry(path.to_owned()).or_default().insert(kind);
}
