//! Files are where their names say, and the overview of each procedure is complete.

use etcdops::engine::registry::{ACTIONS, CONDITIONS};
use etcdops::engine::runbook::embedded::EMBEDDED;
use etcdops::engine::runbook::types::Runbook;

use super::sources::{self, Source};

/// The names of the actions and conditions that a file declares.
fn declared(source: &Source) -> Vec<&str> {
    let constants = source.text.split("\npub const ").skip(1).filter_map(|rest| rest.split(';').next());
    let kinds = constants.filter(|constant| constant.contains(": ActionKind") || constant.contains(": ConditionKind"));
    kinds.filter_map(|constant| constant.split('"').nth(1)).collect()
}

/// The module documentation of a file.
fn overview(source: &Source) -> String {
    source.text.lines().take_while(|line| line.starts_with("//!")).collect()
}

#[test]
fn a_file_is_named_after_its_action_or_condition() {
    let mut count = 0;
    for source in sources::all() {
        let names = declared(&source);
        count += names.len();
        let file = source.module.rsplit('/').next().unwrap();
        // `wait`, `confirm` and `note` share a file, and so do the `plan.*` actions.
        if !names.is_empty() && !["messages", "declarations"].contains(&file) {
            assert_eq!(file, names[0].replace('.', "_"), "{}", source.module);
        }
    }
    assert_eq!(count, ACTIONS.len() + CONDITIONS.len());
}

#[test]
fn the_procedures_name_all_their_steps_and_all_runbooks() {
    let sources = sources::below("src/procedures");
    let procedures = || sources.iter().filter(|source| !source.module.is_empty() && !source.module.contains('/'));
    for procedure in procedures() {
        let files = sources.iter().filter(|source| source.module.starts_with(&format!("{}/", procedure.module)));
        for name in files.flat_map(declared) {
            assert!(overview(procedure).contains(&format!("`{name}`")), "{}/mod.rs lacks {name}", procedure.module);
        }
    }
    let overviews: String = procedures().map(overview).collect();
    for (name, _) in EMBEDDED {
        assert!(overviews.contains(&format!("`{name}`")), "no procedure names the runbook {name}");
    }
}

#[test]
fn every_module_of_commands_is_a_command() {
    let dispatch = sources::below("src/cli").into_iter().find(|source| source.module == "subcommands").unwrap().text;
    for source in sources::below("src/commands") {
        let name = source.module.split('/').next().unwrap();
        assert!(dispatch.contains(&format!("commands::{name}")), "{name} belongs in session/");
    }
}

#[test]
fn every_test_file_is_compiled() {
    let sources = sources::below("tests");
    for source in sources.iter().filter(|source| source.module != "main") {
        let (parent, name) = source.module.rsplit_once('/').unwrap_or(("main", &source.module));
        let parent = sources.iter().find(|source| source.module == parent).unwrap();
        assert!(parent.text.contains(&format!("mod {name};")), "tests/{} is not declared", source.module);
    }
}

#[test]
fn a_reviewer_reaches_the_first_step_of_a_runbook_quickly() {
    // Each of its 14 parameters is a flag of the command.
    for (name, text) in EMBEDDED.iter().filter(|(name, _)| *name != "restore-keys") {
        let runbook: Runbook = serde_yaml::from_str(text).unwrap();
        assert!(runbook.parameters.len() <= 12, "{name} has too many parameters. Pass an object instead.");

        let line = text.lines().position(|line| line == "steps:").unwrap() + 1;
        assert!(line <= 40, "the steps of {name} start in line {line}. Move its checks to a part.");
    }
}
