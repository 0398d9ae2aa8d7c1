//! An etcdops command line as data.

use std::fmt;

use crate::base::quote::join;

/// What may follow a command at the end of a text.
const PUNCTUATION: [char; 3] = ['.', ',', ':'];

/// A suggested invocation of etcdops. Arguments are stored unquoted, and are quoted for a shell when displayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    global_flags: Vec<String>,
    name: &'static str,
    arguments: Vec<String>,
    has_placeholder: bool,
    /// What follows the name, if the command was found in a text. It is displayed unchanged.
    written: Option<String>,
}

/// The command with this name, such as `start` or `certs renew`.
pub fn etcdops(name: &'static str) -> Command {
    Command { global_flags: Vec::new(), name, arguments: Vec::new(), has_placeholder: false, written: None }
}

impl Command {
    pub(super) fn from_text(name: &'static str, written: &str) -> Self {
        let words = written.trim_end_matches(PUNCTUATION).split_whitespace();
        Self { written: Some(written.to_owned()), ..etcdops(name).args(words) }
    }

    #[must_use]
    pub fn arg(self, word: impl AsRef<str>) -> Self {
        self.args([word])
    }

    #[must_use]
    pub fn args(mut self, args: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.arguments.extend(args.into_iter().map(|word| word.as_ref().to_owned()));
        self
    }

    /// Appends a word such as `HOST`, which the operator must replace.
    #[must_use]
    pub fn placeholder(self, word: &'static str) -> Self {
        Self { has_placeholder: true, ..self.arg(word) }
    }

    /// The command with this flag at its end, also if it was found in a text.
    #[must_use]
    pub fn with_flag(&self, flag: &str) -> Self {
        let written = self.written.as_ref().map(|written| {
            let (arguments, punctuation) = written.split_at(written.trim_end_matches(PUNCTUATION).len());
            format!("{arguments} {flag}{punctuation}")
        });
        Self { written, ..self.clone().arg(flag) }
    }

    /// The command with these flags before its name.
    #[must_use]
    pub fn with_global_flags(&self, flags: &[String]) -> Self {
        Self { global_flags: flags.to_vec(), ..self.clone() }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// The words of the name, then the arguments.
    pub fn name_and_args(&self) -> Vec<&str> {
        self.name.split(' ').chain(self.arguments.iter().map(String::as_str)).collect()
    }

    /// Whether the name and the arguments begin with these words.
    pub fn starts_with(&self, words: &[&str]) -> bool {
        self.name_and_args().starts_with(words)
    }

    /// The whole command line, starting with the binary.
    pub fn argv(&self) -> Vec<String> {
        let flags = self.global_flags.iter().map(String::as_str);
        std::iter::once("etcdops").chain(flags).chain(self.name_and_args()).map(str::to_owned).collect()
    }

    pub(super) fn is_exact(&self) -> bool {
        self.written.is_none()
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.has_placeholder
    }

    /// Replaces each argument that is this template variable with the names.
    pub(super) fn fill(&self, variable: &str, names: &[impl AsRef<str>]) -> Self {
        let empty = Self { arguments: Vec::new(), ..self.clone() };
        let fill = |filled: Self, word: &String| if word == variable { filled.args(names) } else { filled.arg(word) };
        self.arguments.iter().fold(empty, fill)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.written {
            Some(written) => write!(f, "{}{written}", etcdops(self.name).with_global_flags(&self.global_flags)),
            None => f.write_str(&join(self.argv())),
        }
    }
}
