//! Reads the Rust files of the repository, and the paths that they name.

use std::path::{Path, PathBuf};

pub struct Source {
    /// The module's path below the crate root, with slashes.
    pub module: String,
    pub text: String,
}

/// Every Rust file below this directory of the repository.
pub fn below(directory: &str) -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    let mut files = Vec::new();
    collect(&root, &mut files);
    let read = |file: &PathBuf| {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let module = if path.ends_with("mod") || path == Path::new("lib") { path.parent().unwrap() } else { &path };
        Source { module: module.to_str().unwrap().to_owned(), text: std::fs::read_to_string(file).unwrap() }
    };
    files.iter().map(read).collect()
}

pub fn all() -> Vec<Source> {
    below("src")
}

fn collect(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let path = entry.path();
        if path.is_dir() && !entry.file_name().to_string_lossy().starts_with('.') {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}

impl Source {
    /// Every path that starts with `crate` or `super`, as a path below the crate root.
    pub fn named_paths(&self) -> Vec<String> {
        let tokens = self.tokens();
        let mut paths = Vec::new();
        for (index, &(token, depth)) in tokens.iter().enumerate() {
            let starts_path = !matches!(tokens[..index], [.., (":", _), (":", _)] | [.., ("(", _), ("in", _)]);
            if matches!(token, "crate" | "super") && starts_path && tokens[index + 1].0 == ":" {
                let mut scope: Vec<&str> = self.module.split('/').collect();
                scope.extend(std::iter::repeat_n("inline", depth));
                read_tree(&mut tokens[index..].iter().map(|(token, _)| *token).peekable(), scope, &mut paths);
            }
        }
        paths
    }

    /// Words and punctuation without comments, each with the number of inline modules around it. The code must be formatted.
    fn tokens(&self) -> Vec<(&str, usize)> {
        let mut tokens = Vec::new();
        let mut open_modules: Vec<usize> = Vec::new();
        for line in self.text.lines() {
            let mut code = line.split("//").next().unwrap().trim();
            let indent = line.len() - line.trim_start().len();
            if code == "}" && open_modules.last() == Some(&indent) {
                open_modules.pop();
            } else if matches!(code.split(' ').collect::<Vec<_>>()[..], [.., "mod", _, "{"]) {
                open_modules.push(indent);
            }
            while let Some(first) = code.chars().next() {
                let word = code.find(|letter| !is_word(letter)).unwrap_or(code.len());
                let (token, rest) = code.split_at(word.max(first.len_utf8()));
                tokens.push((token, open_modules.len()));
                code = rest.trim_start();
            }
        }
        tokens
    }
}

fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Reads `a::b` or `a::{b, c::d}`, and adds each complete path.
fn read_tree<'t>(
    tokens: &mut std::iter::Peekable<impl Iterator<Item = &'t str>>,
    mut path: Vec<&'t str>,
    paths: &mut Vec<String>,
) {
    while let Some(token) = tokens.next() {
        match token {
            "{" => {
                while tokens.next_if_eq(&"}").is_none() {
                    read_tree(tokens, path.clone(), paths);
                    while tokens.next_if(|token| ![",", "}"].contains(token)).is_some() {}
                    tokens.next_if_eq(&",");
                }
                return;
            }
            "crate" => path.clear(),
            "super" => path.truncate(path.len().saturating_sub(1)),
            name if name != "self" && name.starts_with(is_word) => path.push(name),
            _ => {}
        }
        if tokens.next_if_eq(&":").and_then(|_| tokens.next_if_eq(&":")).is_none() {
            break;
        }
    }
    paths.push(path.join("/"));
}
