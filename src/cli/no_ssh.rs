//! The commands that accept `--no-ssh`. All others refuse it, so the flag is never ignored.

use super::ProgramCommand;
use crate::commands::runs::RunsCommand;
use crate::session::Failure;

/// Refuses a command that needs the hosts or changes something. `None` is bare `etcdops`.
pub(super) fn check(command: Option<&ProgramCommand>) -> Result<(), Failure> {
    let Some(command) = command else { return Ok(()) };
    let is_supported = match command {
        ProgramCommand::Health(_)
        | ProgramCommand::Diagnose(_)
        | ProgramCommand::Members
        | ProgramCommand::Top(_)
        | ProgramCommand::History(_)
        | ProgramCommand::Config(_)
        | ProgramCommand::Help(_) => true,
        ProgramCommand::Alarms(args) => args.what.is_none(),
        ProgramCommand::Runs(what) => {
            matches!(what, RunsCommand::List | RunsCommand::Show { .. } | RunsCommand::Report { .. })
        }
        _ => false,
    };
    if is_supported {
        return Ok(());
    }
    Err(Failure::usage("cannot use --no-ssh with this command")
        .cause("It works with health, diagnose, members, alarms, top, history, config, runs list, runs show and runs report.")
        .hint("run the command without --no-ssh"))
}
