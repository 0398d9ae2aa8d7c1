//! Texts for users avoid words that have to be decoded: in the program's strings and scripts, the runbooks and the manual.

use std::path::{Path, PathBuf};

/// A phrase, the parts of other phrases that may contain it, and what to write instead.
const PHRASES: [(&str, &[&str], &str); 8] = [
    (" nobody ", &[], "name it: no member, no process, no terminal"),
    (" somebody ", &[], "name it: another run, an operator"),
    (" stands ", &[], "is"),
    (" lies ", &[], "is"),
    (" is told", &[], "is reported, is shown"),
    (" anew", &[], "again"),
    (" go on?", &[], "Continue?"),
    (" is no ", &["there is no ", "is no longer ", "is no more "], "is not a"),
];

fn files(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        if path.is_dir() {
            if name != "tests" {
                files(&path, ending, found);
            }
        } else if name.ends_with(ending) && name != "tests.rs" {
            found.push(path);
        }
    }
}

/// The string literals of a source file on one line each, with its number; without comments and unit tests.
fn strings(text: &str) -> Vec<(usize, String)> {
    let text = text.split("#[cfg(test)]\nmod ").next().unwrap();
    let mut found = Vec::new();
    let mut open: Option<(usize, String)> = None;
    for (number, line) in text.lines().enumerate() {
        if open.is_none() && line.trim_start().starts_with("//") {
            continue;
        }
        let mut letters = line.chars();
        if open.is_some() {
            letters = line.trim_start().chars();
        }
        while let Some(letter) = letters.next() {
            match (&mut open, letter) {
                (None, '\'') if letters.as_str().starts_with("\"'") => {
                    letters.next();
                }
                (None, '"') => open = Some((number + 1, String::new())),
                (None, '/') if letters.as_str().starts_with('/') => break,
                (None, _) => {}
                (Some(_), '"') => found.extend(open.take()),
                (Some((_, string)), '\\') => string.extend(letters.next()),
                (Some((_, string)), letter) => string.push(letter),
            }
        }
    }
    found
}

fn faults(place: &str, text: &str) -> Vec<String> {
    let lower = format!(" {} ", text.to_lowercase());
    let found = PHRASES.iter().filter(|(phrase, allowed, _)| {
        let allowed: usize = allowed.iter().map(|longer| lower.matches(longer).count()).sum();
        lower.matches(phrase).count() > allowed
    });
    found
        .map(|(phrase, _, instead)| format!("{place}: `{}` in: {}\n    write: {instead}", phrase.trim(), text.trim()))
        .collect()
}

#[test]
fn texts_for_users_are_plain() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut sources = Vec::new();
    files(&top.join("src"), ".rs", &mut sources);
    assert!(sources.len() > 100, "{}", sources.len());
    let mut wrong = Vec::new();
    for path in sources {
        let text = std::fs::read_to_string(&path).unwrap();
        for (line, string) in strings(&text) {
            wrong.extend(faults(&format!("{}:{line}", path.display()), &string));
        }
    }
    let mut pages = vec![top.join("README.md")];
    files(&top.join("docs"), ".md", &mut pages);
    files(&top.join("runbooks"), ".yaml", &mut pages);
    files(&top.join("src"), ".sh", &mut pages);
    for path in pages {
        let text = std::fs::read_to_string(&path).unwrap();
        for (number, line) in text.lines().enumerate() {
            wrong.extend(faults(&format!("{}:{}", path.display(), number + 1), line));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_phrase_to_decode_is_found() {
    let source = "let why = format!(\"the host \\\n    is no member\"); // nobody reads this\nlet fine = \"there is no member\";";
    let found: Vec<String> = strings(source).iter().flat_map(|(_, text)| faults("x", text)).collect();
    assert_eq!(found.len(), 1, "{found:?}");
}
