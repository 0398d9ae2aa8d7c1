//! Plans a suggested command with `--plan`, to find out whether it would be refused.

use std::ffi::OsString;

use futures_util::future::LocalBoxFuture;

use super::{Cli, dispatch, parse};
use crate::session::advice::next_step::Trial;
use crate::session::{Context, Exit};
use crate::ui::Ui;

/// These flags already keep a command from running.
const DRY_RUN_FLAGS: [&str; 3] = ["--plan", "--plan-out", "--manual"];

/// The trial shares the logins of the current command, so that no host asks twice.
pub(super) fn try_command(context: &Context, argv: Vec<String>) -> LocalBoxFuture<'_, Trial> {
    Box::pin(async move {
        let Some(Cli { global, command: Some(command), .. }) = parse_with_plan_flag(argv) else {
            return Trial::Inconclusive;
        };

        let ui = Ui::for_trial(global.cluster_flags());
        let context = Context { ui, global, skips_password: false, try_command: None, ..context.clone() };
        match Box::pin(dispatch(&context, &command)).await {
            Ok(_) => Trial::Passed,
            Err(failure) if failure.exit == Exit::Refused && !context.ui.has_skipped_question() => {
                Trial::Refused(Box::new(failure))
            }
            Err(_) => Trial::Inconclusive,
        }
    })
}

/// `None`: the command has no plan. That includes the menu of `recover`, which checks its own options.
fn parse_with_plan_flag(argv: Vec<String>) -> Option<Cli> {
    let opens_menu = argv.last().is_some_and(|word| word == "recover");
    if opens_menu || argv.iter().any(|word| DRY_RUN_FLAGS.contains(&word.as_str())) {
        return None;
    }

    let mut argv: Vec<OsString> = argv.into_iter().map(OsString::from).collect();
    let original = parse(&mut argv).ok()?;
    // A live backup changes no host, but has a plan too.
    if !original.may_change_cluster && original.global.command != "backup" {
        return None;
    }

    // After `--`, the flag would be an argument of a real change.
    argv.push("--plan".into());
    parse(&mut argv).ok().filter(|planned| !planned.may_change_cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_with_a_plan_is_tried_and_never_for_real() {
        let parse = |line: &str| parse_with_plan_flag(line.split(' ').map(str::to_owned).collect());

        for line in ["start a", "--cluster b recover --full", "resume k3f9", "backup", "clean a", "defrag --compact"] {
            let cli = parse(&format!("etcdops {line}")).unwrap_or_else(|| panic!("{line}"));
            assert!(!cli.may_change_cluster, "{line}");
        }
        for line in ["health", "recover", "runs abandon k3f9", "runs show", "recover --manual", "start -- a"] {
            assert!(parse(&format!("etcdops {line}")).is_none(), "{line}");
        }
    }
}
