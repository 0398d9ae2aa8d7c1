//! Decides whether a command may ask the questions of a login.

use std::ffi::OsString;
use std::io::IsTerminal;

use clap::ArgMatches;
use clap::parser::ValueSource;
use rustix::process::{getpgid, getpgrp, getppid, getsid};

use super::subcommands::CliCommand;
use crate::commands::config::ConfigCommand;
use crate::commands::runs::RunsCommand;
use crate::transport::host::login::Attendance;
use crate::ui;

/// A script that reads the output of a read-only command must not hang, even if it was started from a terminal.
pub(super) fn detect(may_change_cluster: bool) -> Attendance {
    if !ui::can_prompt() || !ui::keys::is_foreground_job() {
        Attendance::Unattended
    } else if may_change_cluster || std::io::stdout().is_terminal() || is_typed_at_shell() {
        Attendance::Attended
    } else {
        Attendance::Captured
    }
}

/// An interactive shell gives each command line its own process group, whereas a script shares its group with its
/// commands.
fn is_typed_at_shell() -> bool {
    let Some(parent) = getppid() else { return false };

    let is_in_same_session = getsid(Some(parent)).is_ok_and(|session| getsid(None) == Ok(session));
    is_in_same_session && getpgid(Some(parent)).is_ok_and(|group| group != getpgrp())
}

/// Whether the command works on spare hosts, or reports on them, even if all members are healthy. The plan of any
/// other command still logs in to each host that it reads or changes.
pub(super) fn needs_spare_hosts(command: &CliCommand) -> bool {
    match command {
        CliCommand::Health(args) => args.deep || args.watch.is_some(),
        CliCommand::Config(ConfigCommand::Check { spares, .. }) => *spares,
        CliCommand::Apply(_)
        | CliCommand::Certs(_)
        | CliCommand::Clean(_)
        | CliCommand::Converge(_)
        | CliCommand::CreateCluster(_)
        | CliCommand::Init(_)
        | CliCommand::Plan(_)
        | CliCommand::Recover(_)
        | CliCommand::Resume(_)
        | CliCommand::Run(_)
        | CliCommand::Runs(RunsCommand::Abandon { .. }) => true,
        _ => false,
    }
}

/// The words of a command line that may be host names.
pub(super) fn list_words(argv: &[OsString]) -> Vec<String> {
    let arguments = argv.iter().filter_map(|argument| argument.to_str());
    arguments.flat_map(|argument| argument.split([',', '=', ':'])).map(str::to_owned).collect()
}

/// Only a command that can change something has `--yes`.
pub(super) fn may_change_cluster(matches: &ArgMatches) -> bool {
    let commands = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    let Some((name, arguments)) = commands.last() else { return false };

    let has = |id: &str| arguments.try_contains_id(id).unwrap_or(false);
    let is_given = |id: &str| has(id) && arguments.value_source(id) == Some(ValueSource::CommandLine);

    let is_read_only = match name {
        "plan" | "status" | "rehearse" => true,
        "backup" => !is_given("offline"),
        _ => ["plan", "plan_out", "manual"].into_iter().any(is_given),
    };
    has("yes") && !is_read_only
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listings_and_plans_are_read_only() {
        let may_change = |line: &str| {
            let argv = ["etcdops"].into_iter().chain(line.split_whitespace());
            may_change_cluster(&super::super::command().try_get_matches_from(argv).unwrap())
        };

        for line in [
            "replace-member a",
            "recover",
            "resume",
            "debug-log on",
            "backup --offline a",
            "certs renew",
            "runs abandon 1",
        ] {
            assert!(may_change(line), "{line}");
        }
        for line in [
            "",
            "health",
            "logs",
            "certs",
            "settings",
            "alarms",
            "runs list",
            "debug-log status",
            "backup",
            "plan restart",
            "restart --plan",
            "restart --plan-out a",
        ] {
            assert!(!may_change(line), "{line}");
        }
    }
}
