//! The team's runbooks in plans, and `local.run` with real processes, saved plans and journals.

use super::*;
use crate::support::wait_until;

/// A playground whose inventory names the directory `team`.
fn start_with_team() -> Play {
    let mut play = Play::new();
    let _ = play.up(DEFAULT_VERSION).code(0);

    let own = fs::read_to_string(play.dir().join("inventory.yaml")).unwrap();
    let inventory = play.cli.write("ops.yaml", &format!("runbooks: team\n{own}"));
    fs::create_dir(play.cli.work().join("team")).unwrap();
    play.cli.set("ETCDOPS_CONFIG", inventory.to_str().unwrap());
    play
}

/// Writes a runbook with one local script. `$HOME/log` is for its results.
fn write_runbook(play: &Play, file: &str, script: &str, step_keys: &str) {
    let parameters = serde_json::json!({ "script": script, "env": { "WORD": "${{ word }}" } });
    let header = "title: Local\nparameters: {word: {type: text, default: \"'plain'\"}}";
    play.cli.write(file, &format!("{header}\nsteps: [{{id: local, do: {{local.run: {parameters}}}{step_keys}}}]\n"));
}

fn read_log(play: &Play) -> String {
    fs::read_to_string(play.cli.dir("home").join("log")).unwrap_or_default()
}

fn wait_for_logged_pid(play: &Play) -> u32 {
    wait_until("the script has logged a PID", || read_log(play).ends_with('\n'));
    read_log(play).trim().parse().unwrap()
}

#[test]
fn a_local_command_is_isolated_and_never_outlives_its_step() {
    let play = start_with_team();
    write_runbook(&play, "team/local.yaml", r#"echo "$WORD in $PWD, $(wc -c) bytes" >~/log"#, "");
    let _ = play.line("plan local").code(0).stdout_contains(&["on this machine", "wc -c"]);
    let _ = play.line("run local --manual").code(0).stdout_contains(&["WORD=plain sh -c"]);
    assert_eq!(read_log(&play), "");
    let _ = play.run(&["run", "local", "--yes", "--set", "word=$(id); 'x'"]).code(0);
    assert_eq!(read_log(&play), "$(id); 'x' in /, 0 bytes\n");

    // The shell exits at once, and its child keeps the output open.
    write_runbook(&play, "team/local.yaml", "sleep 300 & echo $! >~/log", ", timeout: 2s");
    let _ = play.line("run local --yes").code(1).stderr_contains(&["timed out after 2s"]);
    let child = wait_for_logged_pid(&play);
    wait_until("the timeout has killed the child", || !attempts(child));
    let runs: Value = serde_json::from_str(&play.line("runs list -o json").stdout).unwrap();
    let failed = runs["runs"].as_array().unwrap().iter().find(|run| run["state"] == "failed").unwrap();
    let _ = play.run(&["runs", "abandon", failed["id"].as_str().unwrap(), "--yes"]).code(0);

    fs::remove_file(play.cli.dir("home").join("log")).unwrap();
    write_runbook(&play, "team/local.yaml", "sleep 300 & echo $! >~/log; wait", ", timeout: 5m");
    let mut etcdops = play.cli.command().args(["run", "local", "--yes"]).spawn().unwrap();
    let child = wait_for_logged_pid(&play);
    etcdops.kill().unwrap();
    etcdops.wait().unwrap();
    wait_until("the child has exited with etcdops", || !attempts(child));
}

#[test]
fn resume_and_apply_take_the_command_from_the_local_file() {
    let play = start_with_team();
    for (file, name) in [("team/local.yaml", "local"), ("own.yaml", "own.yaml")] {
        write_runbook(&play, file, "exit 7", "");
        let _ = play.run(&["run", name, "--yes", "--set", "word=kept"]).code(1).stderr_contains(&["status 7"]);

        fs::remove_file(play.cli.work().join(file)).unwrap();
        let _ = play.line("resume --yes").code(1).stderr_contains(&["was not found on this machine"]);

        write_runbook(&play, file, &format!("echo {name} $WORD >~/log"), "");
        let resumed = play.line("resume --yes").code(0).stderr_contains(&["has changed since the plan was made"]);
        assert!(!resumed.stdout.contains("exit 7"), "the progress shows the old command: {resumed:?}");
        assert_eq!(read_log(&play), format!("{name} kept\n"));
    }

    let save_edited_plan = |old: &str, new: &str| {
        let _ = play.line("plan own.yaml --plan-out plan.json").code(0);
        let saved = fs::read_to_string(play.cli.work().join("plan.json")).unwrap();
        assert!(saved.contains(old));
        play.cli.write("plan.json", &saved.replace(old, new));
    };
    save_edited_plan("echo own.yaml", "echo edited");
    let _ = play.line("apply plan.json --yes").code(0);
    assert_eq!(read_log(&play), "own.yaml plain\n");

    // The plan names a file that the operator has never named.
    write_runbook(&play, "foreign.yaml", "echo foreign >~/log", "");
    save_edited_plan("/own.yaml", "/foreign.yaml");
    let _ = play.line("apply plan.json --yes").code(3).stderr_contains(&["was not found on this machine"]);
    assert_eq!(read_log(&play), "own.yaml plain\n");
}

#[test]
fn a_plan_names_a_personal_override_and_a_recovery_needs_no_team_directory() {
    let play = start_with_team();
    write_runbook(&play, "team/local.yaml", "echo team >~/log", "");
    write_runbook(&play, "../config/etcdops/runbooks/local.yaml", "echo personal >~/log", "");
    play.cli.write("team/outer.yaml", "title: Outer\nsteps: [{id: inner, include: local}]\n");
    let _ = play.line("run outer --yes").code(0).stderr_contains(&["overrides the team's runbook"]);
    assert_eq!(read_log(&play), "personal\n");

    fs::remove_dir_all(play.cli.work().join("team")).unwrap();
    let _ = play.line("restart etcd-1 --yes").code(2).stderr_contains(&["cannot read the runbook directory"]);
    let _ = play.line("health -o nagios").code(1).stdout_contains(&["cannot read the runbook directory"]);
    let _ = play.line("backup --yes").code(0).stderr_contains(&["ignoring the team's runbooks"]);
    let _ = play.line("backups verify").code(0);

    play.kill(2);
    play.kill(3);
    let recovered = play.line("recover --start --yes").code(0);
    assert_eq!(recovered.stderr.matches("ignoring the team's runbooks").count(), 1, "{recovered:?}");
    let _ = play.line("health").code(0);
}

#[test]
fn a_literal_value_is_stored_nowhere_and_still_reaches_a_resumed_command() {
    let play = start_with_team();
    let script = "test -e ~/ready && echo $TOKEN $WORD >~/log";
    let parameters = serde_json::json!({ "script": script, "env": { "TOKEN": "s3cr3t", "WORD": "${{ 'computed' }}" } });
    let on_host = "{id: mark, hosts: etcd-1, do: {host.run: {script: 'true', affects: none}}}";
    let steps = format!("[{on_host}, {{id: local, do: {{local.run: {parameters}}}}}]");
    play.cli.write("team/local.yaml", &format!("title: Local\nsteps: {steps}\n"));

    let _ = play.line("run local --yes").code(1);
    fs::write(play.cli.dir("home").join("ready"), "").unwrap();
    let _ = play.line("resume --yes").code(0);
    assert_eq!(read_log(&play), "s3cr3t computed\n");

    let list_files_with = |word: &str| {
        let mut search = assert_cmd::Command::new("grep");
        search.args(["-rlF", word]).arg(play.dir()).arg(play.cli.dir("state"));
        String::from_utf8(search.output().unwrap().stdout).unwrap()
    };
    assert!(list_files_with("computed").contains("etcd-1"), "the host has a copy of the journal");
    assert_eq!(list_files_with("s3cr3t"), "");
}
