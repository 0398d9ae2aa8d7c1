//! A file in the user's runbook directory never makes a built-in runbook invalid.

use std::fs;
use std::path::PathBuf;

use crate::support::cli::Cli;

const TAKE: &str = "steps: [{id: take, do: {backup.take: {}}}]";

fn runbook_directory(cli: &Cli) -> PathBuf {
    let directory = cli.dir("config").join("etcdops/runbooks");
    fs::create_dir_all(&directory).unwrap();
    cli.write("etcdops.yaml", "clusters: {lab: {endpoints: ['http://127.0.0.1:1']}}\n");
    directory
}

fn assert_reported_and_harmless(cli: &Cli) {
    let _ = cli.run(["runbooks", "check", "replace-member", "recover-full", "upgrade"]).code(0);
    let checked = cli.run(["config", "check", "--no-ssh", "-o", "json"]).stdout;
    let checked: serde_json::Value = serde_json::from_str(&checked).unwrap();
    let warnings = checked["findings"].as_array().unwrap().iter().filter(|one| one["verdict"] == "warning");
    let mut texts = warnings.map(|one| one["text"].as_str().unwrap());
    assert!(texts.any(|text| text.contains("backup.yaml") && !text.ends_with("is internal")), "{checked:#}");
}

#[test]
fn an_override_that_cannot_be_included_is_reported_and_ignored() {
    let cli = Cli::new();
    let file = runbook_directory(&cli).join("backup.yaml");
    let built_in = include_str!("../../runbooks/backup.yaml");
    for text in [
        format!("title: Nightly backup\n{TAKE}"),
        built_in.replace("parameters:\n", "parameters:\n  ticket: {type: text, help: The ticket.}\n"),
        built_in.replace("backup.take", "backup.tkae"),
        format!("{built_in}  - {{id: cycle, include: replace-member, with: {{member: etcd-1}}}}\n"),
        "title: [".to_owned(),
    ] {
        fs::write(&file, text).unwrap();
        assert_reported_and_harmless(&cli);
    }
}

#[test]
fn an_unreadable_file_affects_only_its_own_runbook() {
    let cli = Cli::new();
    std::os::unix::fs::symlink("missing", runbook_directory(&cli).join("backup.yaml")).unwrap();
    assert_reported_and_harmless(&cli);
    let _ = cli.run(["run", "backup"]).code(2).stderr_contains(&["cannot read the file"]);
}

#[test]
fn each_include_gets_the_runbook_that_has_its_parameters() {
    let cli = Cli::new();
    let own = format!("title: Back up\nparameters: {{ticket: {{type: text, help: The ticket.}}}}\n{TAKE}");
    fs::write(runbook_directory(&cli).join("backup.yaml"), own).unwrap();
    for (with, code) in [("{}", 0), ("{tikcet: b}", 2)] {
        let steps =
            format!("[{{id: a, include: backup, with: {{ticket: a}}}}, {{id: b, include: backup, with: {with}}}]");
        cli.write("both.yaml", &format!("title: Both\nsteps: {steps}"));
        let _ = cli.run(["runbooks", "check", "both.yaml"]).code(code);
    }
}
