//! The commands that accept `--no-ssh`. All others refuse it, so the flag is never ignored.

use super::CliCommand;
use crate::commands::runs::RunsCommand;
use crate::session::Failure;

/// Refuses a command that needs the hosts or changes the cluster. `None` is bare `etcdops`.
pub(super) fn check(command: Option<&CliCommand>) -> Result<(), Failure> {
    let Some(command) = command else { return Ok(()) };
    let is_supported = match command {
        CliCommand::Health(_)
        | CliCommand::Diagnose(_)
        | CliCommand::Members
        | CliCommand::Top(_)
        | CliCommand::History(_)
        | CliCommand::Config(_)
        | CliCommand::Help(_) => true,
        CliCommand::Backup(args) => args.offline.is_none() && args.install_timer.is_none() && !args.remove_timer,
        CliCommand::Alarms(args) => args.what.is_none(),
        CliCommand::Runs(what) => {
            matches!(what, RunsCommand::List | RunsCommand::Show { .. } | RunsCommand::Report { .. })
        }
        _ => false,
    };
    if is_supported {
        return Ok(());
    }
    Err(Failure::usage("cannot use --no-ssh with this command")
        .cause("It works with health, diagnose, members, alarms, top, history, backup, config, runs list, runs show and runs report.")
        .hint("run the command without --no-ssh"))
}
