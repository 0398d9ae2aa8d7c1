//! Runs the commands of runbooks on this machine.

use std::ffi::OsString;
use std::io::ErrorKind;

use super::process;
use crate::base::duration::Span;
use crate::base::secret::lookup;
use crate::op::CallError;
use crate::op::host::RunOutput;
use crate::op::local::LocalCommand;

/// Returns the output regardless of the exit status.
pub async fn run_command(command: &LocalCommand, timeout: Span) -> Result<RunOutput, CallError> {
    let argv: Vec<&str> = command.argv.iter().map(String::as_str).collect();
    let env = build_environment(command)?;

    match process::run_isolated(&argv, &env, timeout.0).await {
        Ok(finished) => {
            Ok(RunOutput { code: finished.code.unwrap_or(-1), stdout: finished.stdout, stderr: finished.stderr })
        }
        Err(error) if error.kind() == ErrorKind::TimedOut => Err(LocalCommand::timeout_error(timeout)),
        Err(error) => Err(LocalCommand::failure(error.to_string())),
    }
}

fn build_environment(command: &LocalCommand) -> Result<Vec<(&str, OsString)>, CallError> {
    let mut env: Vec<(&str, OsString)> = Vec::new();
    for (name, value) in process::read_etcdctl_credentials() {
        env.push((name, value.into()));
    }
    for (name, value) in &command.env {
        env.push((name, value.into()));
    }

    for (name, source) in &command.secrets {
        let Some(secret) = source.parse().ok().and_then(|source| lookup(&source)) else {
            return Err(LocalCommand::failure(format!("the secret from {source} is not known")));
        };
        env.push((name, secret.expose().into()));
    }
    Ok(env)
}
