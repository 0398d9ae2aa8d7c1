//! Commands of a runbook or of the inventory, and `date`.

use super::super::script::{CERTIFICATES, RUN};
use super::Operation;
use crate::base::duration::Span;
use crate::base::quote::join;
use crate::cluster::host::{Freeze, Host};
use crate::op::host::{Command, HostAnswer, RunOutput};

pub(super) fn run(command: &Command, become_root: bool, look: bool) -> Operation {
    let call = match command {
        _ if look => "op_run_look",
        Command::Secretly { .. } => "op_run_secretly",
        _ => "cd /; as_asked sh -c \"$command\"",
    };
    let operation = Operation::new(&[RUN], call)
        .with("command", command_text(command))
        .flag("elevate", become_root)
        .typed(by_hand(command));
    if !look {
        return operation;
    }
    operation.read(|records| {
        Ok(HostAnswer::Ran(RunOutput {
            code: records.number("code").ok_or("the command's status is missing")?,
            stdout: records.text("stdout").unwrap_or_default(),
            stderr: records.text("stderr").unwrap_or_default(),
        }))
    })
}

/// The command as shell text.
fn command_text(command: &Command) -> String {
    match command {
        Command::Argv(words) => join(words),
        Command::Script(text) => text.clone(),
        Command::Secretly { command, .. } => command_text(command),
    }
}

fn by_hand(command: &Command) -> Vec<String> {
    let secrets = match command {
        Command::Secretly { secrets, .. } => Some(secrets),
        _ => None,
    };
    let asked =
        secrets.into_iter().flatten().map(|(name, source)| format!("read -rs {name}; export {name}  # {source}"));
    asked.chain([command_text(command)]).collect()
}

fn freeze_commands(host: &Host) -> Result<&Freeze, String> {
    let freeze = host.freeze.as_ref();
    freeze.ok_or_else(|| "the inventory gives no `freeze` commands for this host".to_owned())
}

pub(super) fn freeze(host: &Host, at_most: Option<&Span>) -> Result<Operation, String> {
    let freeze = freeze_commands(host)?;
    Ok(Operation::new(&[RUN], "op_freeze")
        .maybe("after", at_most.map(|span| span.0.as_secs().max(1)))
        .with("command", &freeze.on)
        .maybe("check", freeze.check.as_ref())
        .typed(vec![freeze.on.clone()]))
}

pub(super) fn thaw(host: &Host) -> Result<Operation, String> {
    let freeze = freeze_commands(host)?;
    Ok(Operation::new(&[RUN], "op_thaw").with("command", &freeze.off).typed(vec![freeze.off.clone()]))
}

pub(super) fn freeze_check(host: &Host) -> Result<Operation, String> {
    let check = freeze_commands(host)?.check.as_ref();
    let check = check.ok_or("the inventory gives no `freeze.check` command for this host")?;
    Ok(Operation::new(&[RUN], "op_freeze_check")
        .with("command", check)
        .read(|records| Ok(HostAnswer::Frozen(records.yes("frozen")))))
}

pub(super) fn reboot(boot: &str) -> Operation {
    Operation::new(&[RUN], "op_reboot").with("boot", boot).typed(vec!["systemctl reboot".to_owned()])
}

pub(super) fn clock() -> Operation {
    Operation::new(&[RUN], "op_clock").typed(vec!["date".to_owned()])
}

pub(super) fn certificates() -> Operation {
    Operation::new(&[CERTIFICATES], "op_certificates").typed(vec!["date".to_owned()])
}
