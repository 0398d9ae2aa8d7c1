//! The shell of this machine.

use super::login::LoginError;
use super::wire::Pipes;
use crate::base::machine;
use crate::cluster::host::{Host, Shell};
use crate::op::Fault;
use crate::transport::process;

/// A host of the playground has no shell while its directory contains this file.
pub const POWERED_OFF_FILE: &str = "powered-off";

pub(super) fn is_powered_off(host: &Host) -> bool {
    let dir = host.service.process_dir.as_ref().filter(|_| host.shell == Shell::Local);
    dir.is_some_and(|dir| dir.join(POWERED_OFF_FILE).exists())
}

pub(super) fn spawn_shell(command_line: &str) -> Result<Pipes, LoginError> {
    let start_error = |reason: String| LoginError::new(Fault::Missing, reason);
    machine::require_linux("a local host").map_err(|error| start_error(error.to_string()))?;
    let mut child = process::spawn(&["sh", "-c", command_line]).map_err(|error| start_error(error.to_string()))?;
    let (Some(stdin), Some(stdout), Some(stderr)) = (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        return Err(start_error("the shell has no streams".to_owned()));
    };
    Ok(Pipes {
        stdin: Box::new(stdin),
        stdout: Box::new(stdout),
        stderr: Box::new(stderr),
        exit_code: Box::pin(async move { child.wait().await.ok()?.code() }),
    })
}
