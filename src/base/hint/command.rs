//! An etcdops command line as data.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::quote::quote;

/// The subcommands of etcdops. A test compares them with the argument parser.
pub const SUBCOMMANDS: [&str; 44] = [
    "add-member",
    "alarms",
    "apply",
    "backup",
    "backups",
    "certs",
    "clean",
    "completions",
    "config",
    "converge",
    "create-cluster",
    "debug-log",
    "defrag",
    "diagnose",
    "downgrade",
    "generate",
    "health",
    "help",
    "history",
    "init",
    "logs",
    "members",
    "migrate-v2",
    "move-leader",
    "plan",
    "playground",
    "promote-member",
    "reboot",
    "recover",
    "rehearse",
    "remove-member",
    "replace-member",
    "restart",
    "restore-keys",
    "resume",
    "run",
    "runbooks",
    "runs",
    "settings",
    "start",
    "stop",
    "top",
    "update-member",
    "upgrade",
];

/// What may follow a command at the end of a text.
const PUNCTUATION: [char; 3] = ['.', ',', ':'];

/// A suggested invocation of etcdops. Arguments are stored unquoted, and are quoted for a shell when displayed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Command {
    /// They are added when the command is printed.
    #[serde(skip)]
    global_flags: Vec<String>,
    /// Empty for [`same_command`].
    name: Cow<'static, str>,
    arguments: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_placeholder: bool,
    /// What follows the name, if the command was found in a text. It is displayed unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    written: Option<String>,
}

/// The command with this name, such as `start` or `certs renew`.
pub fn etcdops(name: &'static str) -> Command {
    Command { name: name.into(), ..Command::default() }
}

/// The command that gives this advice. It is printed as "the command again", unless another command shows the advice.
pub fn same_command() -> Command {
    Command::default()
}

impl Command {
    pub(super) fn from_text(name: &'static str, written: &str) -> Self {
        let words = written.trim_end_matches(PUNCTUATION).split_whitespace();
        Self { written: Some(written.to_owned()), ..etcdops(name).args(words) }
    }

    #[must_use]
    pub fn arg(self, word: impl fmt::Display) -> Self {
        self.args([word.to_string()])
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

    pub fn name(&self) -> &str {
        &self.name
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

    /// Whether the command only shows a state, and repairs nothing.
    pub fn is_diagnostic(&self) -> bool {
        let names: [&[&str]; 5] = [&["health"], &["logs"], &["config"], &["members"], &["runs", "show"]];
        names.iter().any(|words| self.starts_with(words))
    }

    pub(super) fn is_repetition(&self) -> bool {
        self.name.is_empty()
    }

    pub(super) fn is_exact(&self) -> bool {
        self.written.is_none()
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.has_placeholder
    }

    pub(super) fn map_arguments(&self, replace: impl Fn(&str) -> String) -> Self {
        let arguments = self.arguments.iter().map(|word| replace(word)).collect();
        Self { arguments, written: self.written.as_deref().map(replace), ..self.clone() }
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
        if self.is_repetition() {
            return f.write_str("the command again");
        }

        f.write_str("etcdops")?;
        for word in self.global_flags.iter().map(String::as_str).chain(self.name.split(' ')) {
            write!(f, " {}", quote(word))?;
        }
        match &self.written {
            Some(written) => f.write_str(written),
            None => self.arguments.iter().try_for_each(|word| write!(f, " {}", quote_argument(word))),
        }
    }
}

/// `NAME=VALUE` needs quotes only at the start of a command.
fn quote_argument(word: &str) -> String {
    match word.split_once('=') {
        Some((name, value)) if quote(name) == name && quote(value) == value => word.to_owned(),
        _ => quote(word),
    }
}
