//! A wrapper for secret values, and a process-wide registry for redacting them from output.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{PoisonError, RwLock};

use serde::de::{Deserialize, Deserializer};
use serde::ser::{Serialize, Serializer};

use crate::base::sort::StableSort;

/// The text shown instead of a secret.
pub const REDACTED: &str = "****";

/// A value whose every printed form is `****`.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret<T>(T);

impl<T> Secret<T> {
    /// Wraps a value.
    pub const fn new(value: T) -> Self {
        Self(value)
    }

    /// The value itself, for the one place that must send it.
    pub const fn expose(&self) -> &T {
        &self.0
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

impl<T> fmt::Display for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

impl<T> Serialize for Secret<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(REDACTED)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Secret<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Self)
    }
}

/// The source of a secret: records contain it instead of the value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SecretSource {
    /// A variable of this process's environment.
    Variable(String),
    File(PathBuf),
    /// Entered at a prompt. Holds the name of the parameter.
    Prompt(String),
}

impl fmt::Display for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable(name) => write!(f, "env:{name}"),
            Self::File(path) => write!(f, "file:{}", path.display()),
            Self::Prompt(name) => write!(f, "asked:{name}"),
        }
    }
}

impl FromStr for SecretSource {
    /// The error omits the input, which may be the secret itself.
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text.split_once(':') {
            Some(("env", name)) if is_variable_name(name) => Ok(Self::Variable(name.to_owned())),
            Some(("asked", name)) if is_variable_name(name) => Ok(Self::Prompt(name.to_owned())),
            Some(("file", path)) if !path.is_empty() => Ok(Self::File(path.into())),
            _ => Err(()),
        }
    }
}

/// Whether `text` is a valid shell variable name.
pub fn is_variable_name(text: &str) -> bool {
    let letter = |c: char| c.is_ascii_alphanumeric() || c == '_';
    !text.is_empty() && !text.starts_with(|c: char| c.is_ascii_digit()) && text.chars().all(letter)
}

/// Shorter secrets would match unrelated text.
const MIN_REDACTED_LEN: usize = 6;

/// All secrets known to this process. It is global because a secret can reappear in any output.
static REGISTRY: RwLock<Vec<(Option<SecretSource>, Secret<String>)>> = RwLock::new(Vec::new());

/// Registers a secret to be redacted from all later output and records.
pub fn register(source: Option<SecretSource>, secret: &Secret<String>) {
    let mut known = REGISTRY.write().unwrap_or_else(PoisonError::into_inner);
    if !known.iter().any(|(from, kept)| *from == source && kept == secret) {
        known.retain(|(from, _)| from.is_none() || *from != source);
        known.push((source, secret.clone()));
        // Redact longer secrets first, because one may contain another.
        known.stable_sort_by_key(|(_, secret)| std::cmp::Reverse(secret.expose().len()));
    }
}

/// The secret from this source, once it was read.
pub fn lookup(source: &SecretSource) -> Option<Secret<String>> {
    let known = REGISTRY.read().unwrap_or_else(PoisonError::into_inner);
    let found = known.iter().find(|(from, _)| from.as_ref() == Some(source));
    found.map(|(_, secret)| secret.clone())
}

/// Redacts every registered secret, in both plain and JSON-escaped form.
pub fn redact(text: &mut String) {
    let known = REGISTRY.read().unwrap_or_else(PoisonError::into_inner);
    for (_, secret) in known.iter().filter(|(_, secret)| secret.expose().len() >= MIN_REDACTED_LEN) {
        let plain = secret.expose().as_str();
        let quoted = serde_json::Value::from(plain).to_string();
        for form in [&quoted[1..quoted.len() - 1], plain] {
            if text.contains(form) {
                *text = text.replace(form, REDACTED);
            }
        }
    }
}

/// Parts of a shell command that look like secrets: `--password X`, `token=X`, `Bearer X`, `-u name:X`, `https://name:X@host`.
pub fn find_in_command(command: &str) -> Vec<Secret<String>> {
    const NAMES: [&str; 7] = ["password", "passwd", "passphrase", "token", "secret", "apikey", "api-key"];
    let is_secret_name = |word: &str| {
        let word = word.trim_end_matches([':', '=']).to_ascii_lowercase().replace('_', "-");
        ["bearer", "basic"].contains(&word.as_str()) || NAMES.iter().any(|name| word.ends_with(name))
    };
    let after_colon = |text: &str| text.split_once(':').map(|(_, secret)| secret.to_owned());
    let mut found = Vec::new();
    let mut before = "";
    for word in command.split([' ', '\t', '\n', '\'', '"', ';']).filter(|word| !word.is_empty()) {
        let in_url = word.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
        found.extend(in_url.and_then(|(login, _)| after_colon(login)));
        match word.split_once('=') {
            Some((name, value)) if is_secret_name(name) => found.push(value.to_owned()),
            _ if is_secret_name(before) => found.push(word.to_owned()),
            _ if ["-u", "--user"].contains(&before) => found.extend(after_colon(word)),
            _ => {}
        }
        before = word;
    }
    // Variable references and flags are not secrets.
    found.retain(|secret| !secret.is_empty() && !secret.starts_with(['$', '-']));
    found.into_iter().map(Secret::new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_secret_is_hidden_in_every_form() {
        let source: SecretSource = "env:API_TOKEN".parse().unwrap();
        assert_eq!(lookup(&source), None);
        register(Some(source.clone()), &Secret::new("Zwiebel\"kuchen".to_owned()));
        register(None, &Secret::new("Zwiebel".to_owned()));
        register(None, &Secret::new("root".to_owned()));
        assert_eq!(lookup(&source).unwrap().expose(), "Zwiebel\"kuchen");
        let mut text = "root: Zwiebel\"kuchen, \"Zwiebel\\\"kuchen\", Zwiebel".to_owned();
        redact(&mut text);
        assert_eq!(text, "root: ****, \"****\", ****");
    }

    #[test]
    fn secrets_in_commands_are_found() {
        let found = |command: &str| -> Vec<String> {
            find_in_command(command).iter().map(|secret| secret.expose().clone()).collect()
        };
        assert_eq!(found("curl -u ops:hunter2 https://a:geheim@lb/off"), ["hunter2", "geheim"]);
        assert_eq!(found("API_TOKEN=hunter2 lb off --password geheim"), ["hunter2", "geheim"]);
        assert_eq!(found("curl -H 'Authorization: Bearer hunter2' lb"), ["hunter2"]);
        let none: [&str; 0] = [];
        assert_eq!(found("curl -H \"X-Token: $TOKEN\" -u \"$LOGIN\" lb; puppet agent --disable etcdops"), none);
    }

    #[test]
    fn secret_source_round_trips() {
        for text in ["env:API_TOKEN", "file:/etc/api token", "asked:token"] {
            assert_eq!(text.parse::<SecretSource>().unwrap().to_string(), text);
        }
        for text in ["hunter2", "env:", "env:a b", "env:2", "file:", "http://x", ""] {
            assert!(text.parse::<SecretSource>().is_err(), "{text}");
        }
    }

    #[test]
    fn formatting_never_reveals_a_secret() {
        let secret: Secret<String> = serde_json::from_str("\"hunter2\"").unwrap();
        assert_eq!(format!("{secret} {secret:?} {:#?}", Some(&secret)).matches("hunter2").count(), 0);
        assert_eq!(serde_json::to_string(&secret).unwrap(), "\"****\"");
        assert_eq!(secret.expose(), "hunter2");
    }
}
