//! A command of a runbook that runs on this machine.

use std::collections::BTreeMap;

use super::{CallError, Fault, THIS_MACHINE};
use crate::base::duration::Span;
use crate::base::quote::{join, quote};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalCommand {
    /// A script is `sh`, `-c` and its text.
    pub argv: Vec<String>,
    /// Added to the environment of etcdops.
    pub env: BTreeMap<String, String>,
    /// The source of each secret, by variable.
    pub secrets: BTreeMap<String, String>,
}

impl LocalCommand {
    pub const DESCRIPTION: &'static str = "run a command";

    /// The error for a command that could not be started, or that was killed.
    pub fn failure(reason: impl Into<String>) -> CallError {
        CallError::new(Fault::Refused, Self::DESCRIPTION, THIS_MACHINE, reason)
    }

    /// The command was killed and cannot take effect later, so this is a final failure and not a lost reply.
    pub fn timeout_error(timeout: Span) -> CallError {
        Self::failure(format!("the command timed out after {timeout} and was killed"))
    }

    /// Shell lines that prompt for the secrets and then run the command.
    pub fn manual_commands(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, source) in &self.secrets {
            lines.push(format!("read -rs {name}; export {name}  # {source}"));
        }

        let assignments: Vec<String> =
            self.env.iter().map(|(name, value)| format!("{name}={} ", quote(value))).collect();
        lines.push(format!("(cd / && {}{})", assignments.concat(), join(&self.argv)));
        lines
    }
}
