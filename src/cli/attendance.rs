//! Decides whether a command may ask the questions of a login.

use std::io::IsTerminal;

use clap::ArgMatches;
use clap::parser::ValueSource;

use crate::transport::host::login::Attendance;
use crate::ui;

/// A script that reads the output of a read-only command must not hang, even if it was started from a terminal.
pub(super) fn detect(may_change_cluster: bool) -> Attendance {
    let is_watched = may_change_cluster || std::io::stdout().is_terminal();
    if is_watched && ui::can_prompt() && ui::keys::is_foreground_job() {
        Attendance::Attended
    } else {
        Attendance::Unattended
    }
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
