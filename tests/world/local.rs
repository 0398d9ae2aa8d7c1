//! The commands of `local.run`. They are recorded, and succeed unless a test says otherwise.

use std::collections::BTreeMap;

use super::state::State;
use super::{World, milliseconds};
use etcdops::base::duration::Span;
use etcdops::op::CallError;
use etcdops::op::host::RunOutput;
use etcdops::op::local::LocalCommand;

/// A command that was started on the bastion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalCall {
    /// The script, or the words of `argv` separated by spaces.
    pub text: String,
    pub env: BTreeMap<String, String>,
    /// The value of [`World::change_count`], which includes this command if it is a change.
    pub change: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalBehavior {
    /// Exits with status 0, and prints this text.
    Prints(String),
    /// Exits with status 1.
    Fails,
    /// Runs until its timeout.
    Hangs,
}

#[derive(Clone, Debug, Default)]
pub(super) struct LocalCommands {
    calls: Vec<LocalCall>,
    behaviors: BTreeMap<String, LocalBehavior>,
}

impl World {
    /// The local commands so far, in order.
    pub fn local_calls(&self) -> Vec<LocalCall> {
        self.state().local.calls.clone()
    }

    /// Decides what the local commands do whose text contains `part`. A later call with the same part replaces it.
    pub fn set_local_behavior(&self, part: &str, behavior: LocalBehavior) {
        self.state().local.behaviors.insert(part.to_owned(), behavior);
    }
}

impl State {
    pub(super) fn run_local_command(&mut self, command: &LocalCommand, timeout: Span) -> Result<RunOutput, CallError> {
        let text = describe_local_command(command);
        let behavior =
            self.local.behaviors.iter().find(|(part, _)| text.contains(*part)).map(|(_, found)| found.clone());
        self.local.calls.push(LocalCall { text, env: command.env.clone(), change: self.change_count });

        match behavior {
            None => Ok(RunOutput { code: 0, stdout: String::new(), stderr: String::new() }),
            Some(LocalBehavior::Prints(stdout)) => Ok(RunOutput { code: 0, stdout, stderr: String::new() }),
            Some(LocalBehavior::Fails) => {
                Ok(RunOutput { code: 1, stdout: String::new(), stderr: "simulated failure".to_owned() })
            }
            Some(LocalBehavior::Hangs) => {
                self.advance(milliseconds(timeout.0));
                Err(LocalCommand::timeout_error(timeout))
            }
        }
    }
}

pub(super) fn describe_local_command(command: &LocalCommand) -> String {
    match command.argv.as_slice() {
        [shell, flag, script] if shell == "sh" && flag == "-c" => script.trim().to_owned(),
        argv => argv.join(" "),
    }
}
