//! Runs a command that changes nothing.

use super::script::{EntryPoint, Script};
use super::{Command, HostQuery, ManualContext, Op, RunOutput};
use crate::base::frame::Frame;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct RunQuery {
    pub command: Command,
    pub become_root: bool,
}

impl Op for RunQuery {
    fn description(&self) -> String {
        "run the command".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::RunQuery).with("command", self.command.text()).flag("elevate", self.become_root))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(self.command.manual_commands())
    }
}

impl HostQuery for RunQuery {
    type Response = RunOutput;

    fn parse_response(records: &Frame) -> Result<RunOutput, String> {
        Ok(RunOutput {
            code: records.number("code").ok_or("the command's status is missing")?,
            stdout: records.text("stdout").unwrap_or_default(),
            stderr: records.text("stderr").unwrap_or_default(),
        })
    }
}
