//! A command to run on a host, and its output.

use std::collections::BTreeMap;

use crate::base::quote::join;

/// argv (each word quoted) or a script (the author's shell text, values quoted by `${{ … | quote }}`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Argv(Vec<String>),
    Script(String),
    /// A command with secrets in environment variables: the source of each secret, by variable.
    WithSecrets {
        secrets: BTreeMap<String, String>,
        command: Box<Command>,
    },
}

impl Command {
    /// Adds these secrets to the command.
    #[must_use]
    pub fn with_secrets(self, secrets: &BTreeMap<String, String>) -> Self {
        if secrets.is_empty() {
            return self;
        }
        Self::WithSecrets { secrets: secrets.clone(), command: Box::new(self) }
    }

    /// The command as shell text.
    pub(super) fn text(&self) -> String {
        match self {
            Self::Argv(argv) => join(argv),
            Self::Script(text) => text.clone(),
            Self::WithSecrets { command, .. } => command.text(),
        }
    }

    /// Shell lines that prompt for the secrets and then run the command.
    pub(super) fn manual_commands(&self) -> Vec<String> {
        let Self::WithSecrets { secrets, .. } = self else { return vec![self.text()] };
        let asked = secrets.iter().map(|(name, source)| format!("read -rs {name}; export {name}  # {source}"));
        asked.chain([self.text()]).collect()
    }
}

/// Output of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunOutput {
    pub code: i32,
    /// At most 1 MiB, secrets scrubbed.
    pub stdout: String,
    pub stderr: String,
}

impl RunOutput {
    /// The exit status and the last lines of output. The very last line alone often does not show the cause.
    pub fn failure_message(&self) -> String {
        const LINES: usize = 20;
        let printed = self.stdout.lines().chain(self.stderr.lines());
        let printed: Vec<&str> = printed.filter(|line| !line.trim().is_empty()).collect();
        let ended = format!("the command exited with status {}", self.code);
        match &printed[printed.len().saturating_sub(LINES)..] {
            [] => ended,
            [only] => format!("{ended}: {only}"),
            several => format!("{ended}:\n{}", several.join("\n")),
        }
    }
}
