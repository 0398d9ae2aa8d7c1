//! Checks the definition of the command line.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::hint::SUBCOMMANDS;
use crate::session::runs::list_locking_commands;
use crate::ui::cluster_flags::ClusterFlags;

#[test]
fn the_command_line_is_consistent() {
    super::command().debug_assert();
}

#[test]
fn status_is_an_alias_of_health() {
    assert!(super::validate_argv(&["etcdops", "status"]).is_ok());
}

/// The value name of each visible flag with a value, in this command and below it.
fn collect_flag_values(command: &clap::Command, found: &mut BTreeMap<String, BTreeSet<String>>) {
    for argument in command.get_arguments().filter(|argument| !argument.is_hide_set()) {
        if let (Some(flag), Some([value, ..])) = (argument.get_long(), argument.get_value_names())
            && argument.get_action().takes_values()
        {
            found.entry(flag.to_owned()).or_default().insert(value.to_string());
        }
    }
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        collect_flag_values(inner, found);
    }
}

#[test]
fn a_flag_takes_the_same_kind_of_value_in_every_command() {
    let mut found = BTreeMap::new();
    collect_flag_values(&super::command(), &mut found);

    // `--from` names the source of whatever the command reads. `init --from-backup` also accepts a whole store.
    found.retain(|flag, values| values.len() > 1 && flag != "from" && flag != "from-backup");
    assert!(found.is_empty(), "{found:?}");
}

/// The commands with the flags of a plan, in order.
fn acting(command: &clap::Command, path: &str) -> Vec<String> {
    let inner = command.get_subcommands();
    let inner = inner.flat_map(|inner| acting(inner, format!("{path} {}", inner.get_name()).trim()));
    let acts = command.get_arguments().any(|argument| argument.get_id() == "accept");
    let mut all: Vec<String> = acts.then(|| path.to_owned()).into_iter().chain(inner).collect();
    all.sort();
    all
}

#[test]
fn commands_that_another_run_blocks_are_known() {
    let mut found = acting(&super::command(), "");
    // A backup changes no host unless it is a cold one, and a plan nothing.
    found.retain(|command| !["backup", "plan"].contains(&command.as_str()));
    let mut known: Vec<&str> = list_locking_commands().collect();
    known.sort_unstable();
    assert_eq!(found, known);
}

#[test]
fn hints_recognize_every_subcommand() {
    let command = super::command();
    let mut names: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
    names.sort_unstable();
    assert_eq!(names, SUBCOMMANDS);
}

/// A suggested command has the flags that select the cluster, if it needs them.
#[test]
fn each_command_either_needs_a_cluster_or_not() {
    let alone = ["apply", "completions", "generate", "help", "init", "playground", "resume", "runbooks", "runs"];
    let flags = ClusterFlags::default().of_cluster("b");
    for name in SUBCOMMANDS {
        let suggested = flags.add_to_text(&format!("etcdops {name}"));
        assert!(suggested.contains("--cluster b") != alone.contains(&name), "{suggested}");
    }
}
