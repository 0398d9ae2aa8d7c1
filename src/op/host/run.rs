//! Runs a command from a runbook, and returns its output regardless of the exit status.

use super::script::{COMMAND, Script};
use super::{Command, HostPrompt, Op};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    pub command: Command,
    pub become_root: bool,
}

impl Op for Run {
    fn what(&self) -> String {
        "run the command".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let call = match self.command {
            Command::Secretly { .. } => "op_run_secretly",
            _ => "cd /; as_asked sh -c \"$command\"",
        };
        Ok(Script::new(&[COMMAND, include_str!("run.sh")], call)
            .with("command", self.command.text())
            .flag("elevate", self.become_root))
    }

    fn by_hand(&self, _prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        Some(self.command.by_hand())
    }
}
