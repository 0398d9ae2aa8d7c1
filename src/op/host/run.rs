//! Runs a command from a runbook, and returns its output regardless of the exit status.

use super::script::{EntryPoint, Script};
use super::{Command, ManualContext, Op};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    pub command: Command,
    pub become_root: bool,
}

impl Op for Run {
    fn description(&self) -> String {
        "run the command".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let entry_point = match self.command {
            Command::WithSecrets { .. } => EntryPoint::RunWithSecrets,
            _ => EntryPoint::Run,
        };
        Ok(Script::new(entry_point).with("command", self.command.text()).flag("elevate", self.become_root))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(self.command.manual_commands())
    }
}
