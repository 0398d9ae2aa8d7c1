//! The inventory's `runbooks:` and `hooks:`, and the rules for `local.run`, without a cluster.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};

use serde_json::{Value, json};

use crate::support::cli::Cli;

const CLUSTERS: &str = "clusters:\n  lab: {endpoints: ['http://127.0.0.1:1'], api: direct}\n";
const NOTE: &str = "title: Say hello\nsteps: [{id: say, do: {note: {text: hello}}}]\n";

fn with_team() -> Cli {
    let mut cli = Cli::new();
    let inventory = cli.write("ops/etcdops.yaml", &format!("runbooks: team\n{CLUSTERS}"));
    cli.set("ETCDOPS_CONFIG", inventory.to_str().unwrap());
    cli.write("ops/team/hello.yaml", NOTE);
    cli
}

fn run_json(cli: &Cli, line: &str) -> Value {
    let ran = cli.run(line.split(' ').chain(["-o", "json"]));
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
}

fn find_listed(cli: &Cli, name: &str) -> Option<Value> {
    let listed = run_json(cli, "runbooks list");
    listed["runbooks"].as_array().unwrap().iter().find(|row| row["name"] == name).cloned()
}

/// The findings of `config check` about runbooks and hooks that have this verdict.
fn list_findings(cli: &Cli, verdict: &str) -> Vec<String> {
    let checked = run_json(cli, "config check --no-ssh");
    let findings = checked["findings"].as_array().unwrap().iter();
    let selected =
        findings.filter(|one| one["verdict"] == verdict && (one["what"] == "runbook" || one["what"] == "hook"));
    selected.map(|one| one["text"].as_str().unwrap().to_owned()).collect()
}

/// The path of a team runbook, as the output shows it.
fn format_team_path(cli: &Cli, file: &str) -> String {
    format!("$ROOT/{}/ops/team/{file}", cli.work().file_name().unwrap().display())
}

fn set_mode(cli: &Cli, path: &str, mode: u32) {
    fs::set_permissions(cli.work().join(path), Permissions::from_mode(mode)).unwrap();
}

#[test]
fn a_personal_file_wins_over_the_team_and_the_team_over_a_built_in_runbook() {
    let cli = with_team();
    cli.write("ops/team/backup.yaml", include_str!("../../runbooks/backup.yaml"));
    let backup = find_listed(&cli, "backup").unwrap();
    assert_eq!(backup["from"], format_team_path(&cli, "backup.yaml"));
    assert_eq!((&backup["team"], &backup["shadows"]), (&json!(true), &json!(true)));
    let _ = cli.run(["runbooks", "check", "hello", "backup"]).code(0);

    cli.write("../config/etcdops/runbooks/hello.yaml", NOTE);
    assert_eq!(find_listed(&cli, "hello").unwrap()["from"], "$ROOT/config/etcdops/runbooks/hello.yaml");
    let note = format!("overrides the team's runbook {}", format_team_path(&cli, "hello.yaml"));
    let _ = cli.run(["runbooks", "show", "hello"]).code(0).stderr_contains(&[&note]);
    assert!(list_findings(&cli, "ok").iter().any(|text| text.contains(&note)));
}

#[test]
fn the_personal_directory_can_be_the_team_directory() {
    let cli = Cli::new();
    cli.write("../config/etcdops/etcdops.yaml", &format!("runbooks: runbooks\n{CLUSTERS}"));
    cli.write("../config/etcdops/runbooks/hello.yaml", NOTE);
    assert_eq!(find_listed(&cli, "hello").unwrap()["shadows"], false);
}

#[test]
fn each_cluster_can_have_its_own_directory() {
    let cli = with_team();
    let other = "  other: {endpoints: ['http://127.0.0.1:2']";
    cli.write("ops/etcdops.yaml", &format!("runbooks: team\n{CLUSTERS}{other}}}\n"));
    assert!(find_listed(&cli, "hello").is_some(), "both clusters have the same directory");

    cli.write("ops/etcdops.yaml", &format!("runbooks: team\n{CLUSTERS}{other}, runbooks: null}}\n"));
    let _ = cli.run(["runbooks", "list"]).code(0).stderr_contains(&["--cluster"]);
    let _ = cli.run(["runbooks", "show", "hello", "--cluster", "lab"]).code(0);
    let _ = cli.run(["runbooks", "show", "hello", "--cluster", "other"]).code(2);
}

#[track_caller]
fn assert_directory_is_refused(cli: &Cli, reason: &str) {
    let _ = cli.run(["defrag", "--plan"]).code(2).stderr_contains(&["the runbook directory", reason]);
    let _ = cli.run(["runbooks", "check"]).code(2).stderr_contains(&[reason]);
    assert!(list_findings(cli, "wrong").concat().contains(reason));

    let _ = cli.run(["runbooks", "list"]).code(0).stderr_contains(&["ignoring the team's runbooks", reason]);
    assert_eq!(find_listed(cli, "hello"), None);
}

#[test]
fn a_directory_that_is_missing_or_writable_by_others_is_refused() {
    let cli = with_team();
    set_mode(&cli, "ops/team", 0o775);
    set_mode(&cli, "ops/team/hello.yaml", 0o664);
    assert!(find_listed(&cli, "hello").is_some(), "the user's own group is trusted");

    set_mode(&cli, "ops/team/hello.yaml", 0o666);
    assert_directory_is_refused(&cli, "hello.yaml is world-writable");
    set_mode(&cli, "ops/team/hello.yaml", 0o644);
    set_mode(&cli, "ops/team", 0o1777);
    assert_directory_is_refused(&cli, "team is world-writable");

    fs::remove_dir_all(cli.work().join("ops/team")).unwrap();
    assert_directory_is_refused(&cli, "No such file or directory");
}

#[test]
fn a_link_is_judged_by_its_target() {
    let cli = with_team();
    fs::rename(cli.work().join("ops/team"), cli.work().join("checkout")).unwrap();
    symlink("../checkout", cli.work().join("ops/team")).unwrap();
    assert!(find_listed(&cli, "hello").is_some());

    cli.write("public/other.yaml", NOTE);
    symlink("../public/other.yaml", cli.work().join("checkout/other.yaml")).unwrap();
    set_mode(&cli, "public", 0o777);
    assert_directory_is_refused(&cli, "public is world-writable");
}

#[test]
fn a_broken_team_file_affects_only_its_own_runbook() {
    let cli = with_team();
    cli.write("ops/team/broken.yaml", "title: [");
    let _ = cli.run(["runbooks", "check", "hello", "replace-member"]).code(0);
    let _ = cli.run(["runbooks", "check"]).code(2).stdout_contains(&["team/broken.yaml:1"]);
    assert!(list_findings(&cli, "warning").concat().contains("broken.yaml"));
}

#[test]
fn internal_runbooks_are_listed_with_verbose_and_in_json() {
    let cli = with_team();
    let list_names = |flags: &[&str]| -> Vec<String> {
        let listed = cli.run([&["runbooks", "list"], flags].concat()).code(0).stdout;
        listed.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
    };
    let (short, verbose) = (list_names(&[]), list_names(&["-v"]));

    for (name, is_internal) in [("join-pod", true), ("recover-full", true), ("restart", false), ("hello", false)] {
        assert_eq!(short.iter().any(|listed| listed == name), !is_internal, "{name}");
        assert!(verbose.iter().any(|listed| listed == name), "{name}");
        assert_eq!(find_listed(&cli, name).unwrap()["internal"], is_internal, "{name}");
    }
}

#[test]
fn config_check_reports_a_hook_without_a_runbook() {
    let cli = with_team();
    cli.write("ops/etcdops.yaml", &format!("runbooks: team\nhooks: {{before_run: [hello, helo]}}\n{CLUSTERS}"));
    let wrong = list_findings(&cli, "wrong");
    assert!(matches!(wrong.as_slice(), [only] if only.contains("did you mean `hello`")), "{wrong:?}");
}

#[test]
fn only_the_values_of_variables_can_be_computed_in_a_local_command() {
    let cli = Cli::new();
    for (parameters, error) in [
        (r#"{script: "ping ${{ word }}"}"#, "`script` of `local.run` must be written out"),
        (r#"{argv: [sh, -c, "${{ word }}"]}"#, "`argv` of `local.run` must be written out"),
        (r#"{argv: [ping], risk: "${{ word }}"}"#, "`risk` of `local.run` must be written out"),
        (r#"{argv: [ping], env: "${{ word }}"}"#, "`env` of `local.run` must be written out"),
        (r#""${{ word }}""#, "must be a map"),
        (r#"{argv: [ping], env: {"${{ word }}": x}}"#, "invalid variable name"),
        (r#"{argv: [ping], env: {LD_PRELOAD: "${{ word }}"}}"#, "`LD_PRELOAD` selects code"),
        (r#"{argv: [ping], env: {PATH: "/opt/${{ word }}"}}"#, "`PATH` selects code"),
        ("{argv: [ping], script: ping}", "has both"),
        (r#"{argv: [ping], env: {PATH: /opt/bin, TARGET: "${{ word }}"}}"#, "no errors"),
    ] {
        let header = "title: Ping\nparameters: {word: {type: text}}";
        cli.write("ping.yaml", &format!("{header}\nsteps: [{{id: ping, do: {{local.run: {parameters}}}}}]\n"));
        let code = if error == "no errors" { 0 } else { 2 };
        let _ = cli.run(["runbooks", "check", "ping.yaml"]).code(code).stdout_contains(&[error]);
    }
}
