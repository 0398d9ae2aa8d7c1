//! Hooks from the command line: their screens, `--no-hooks`, `runs abandon` and `apply`.

use super::*;
use crate::support::wait_until;

const INVENTORY: &str = "\
runbooks: team
hooks: {before_run: silence, after_run: unmute, before_member_stop: drain, after_member_start: enable}
";

/// A playground with hooks that log their calls. A hook fails while `~/NAME.fails` exists, and waits while
/// `~/NAME.waits` does.
fn start_with_hooks() -> Play {
    let mut play = Play::new();
    let _ = play.up(DEFAULT_VERSION).code(0);

    let own = fs::read_to_string(play.dir().join("inventory.yaml")).unwrap();
    let inventory = play.cli.write("ops.yaml", &format!("{INVENTORY}{own}"));
    play.cli.set("ETCDOPS_CONFIG", inventory.to_str().unwrap());

    for name in ["silence", "unmute", "drain", "enable"] {
        let script = format!(
            "echo {name} $HOST $OUTCOME >>~/log; while [ -e ~/{name}.waits ]; do sleep 0.1; done; [ ! -e ~/{name}.fails ]"
        );
        let call = serde_json::json!({ "script": script, "env": { "HOST": "${{ host.name if host else '' }}", "OUTCOME": "${{ outcome }}" } });
        let parameters = "{host: {type: host, default: none}, outcome: {type: text, default: \"''\"}}";
        let text = format!("title: Log\nparameters: {parameters}\nsteps: [{{id: log, do: {{local.run: {call}}}}}]\n");
        play.cli.write(&format!("team/{name}.yaml"), &text);
    }
    play
}

/// The calls since the last time.
fn take_log(play: &Play) -> Vec<String> {
    let log = play.cli.dir("home").join("log");
    let lines = fs::read_to_string(&log).unwrap_or_default().lines().map(str::to_owned).collect();
    fs::write(log, "").unwrap();
    lines
}

fn find_last_run(play: &Play) -> String {
    let runs: Value = serde_json::from_str(&play.line("runs list -o json").code(0).stdout).unwrap();
    runs["runs"][0]["id"].as_str().unwrap().to_owned()
}

fn set_flag(play: &Play, name: &str, is_set: bool) {
    let flag = play.cli.dir("home").join(name);
    if is_set { fs::write(flag, "").unwrap() } else { fs::remove_file(flag).unwrap() }
}

#[test]
fn hooks_are_shown_run_and_skipped() {
    let play = start_with_hooks();
    let all = ["silence", "drain etcd-2", "enable etcd-2 succeeded", "unmute succeeded"];

    let plain = play.line("restart etcd-2 --plan --no-hooks").code(0).stdout;
    let with_hooks = play.line("restart etcd-2 --plan").code(0).stdout;
    assert_eq!(with_hooks.replace("  Hooks      silence, drain, enable, unmute\n", ""), plain);
    assert_ne!(with_hooks, plain);
    let _ = play.line("restart etcd-2 --manual").code(0).stdout_contains(&["drain for etcd-2", "HOST=etcd-2"]);
    let _ = play.line("backup --yes").code(0);
    let _ = play.line("restart etcd-2 --yes --no-hooks").code(0);
    assert_eq!(take_log(&play), [""; 0]);

    let _ = play.line("restart etcd-2 --yes").code(0).stdout_contains(&["Ran the hook drain for etcd-2"]);
    assert_eq!(take_log(&play), all);
    let _ = play.line("runs show").code(0).stdout_contains(&["ran the hook enable for etcd-2"]);

    // A saved plan shows what its hooks do, because its names prove nothing.
    let _ = play.line("restart etcd-2 --plan-out plan.json").code(0);
    let _ = play.line("apply plan.json --yes").code(0).stderr_contains(&["echo drain"]);
    assert_eq!(take_log(&play), all);

    let _ = play.line("run enable --yes --set host=etcd-1").code(0);
    assert_eq!(take_log(&play), ["enable etcd-1"]);
}

#[test]
fn after_hooks_receive_the_outcome_of_a_failed_or_abandoned_run() {
    let play = start_with_hooks();
    let pid = play.pid(2);

    set_flag(&play, "drain.fails", true);
    let _ = play.line("restart etcd-2 --yes").code(1).stderr_contains(&["the hook drain for etcd-2 failed", "resume"]);
    assert_eq!(take_log(&play), ["silence", "drain etcd-2", "enable etcd-2 failed", "unmute failed"]);

    // A hook cannot keep a run from being abandoned.
    set_flag(&play, "enable.fails", true);
    let _ = play
        .run(&["runs", "abandon", &find_last_run(&play), "--yes"])
        .code(0)
        .stdout_contains(&["The hook enable for etcd-2 failed"]);
    assert_eq!(take_log(&play), ["enable etcd-2 abandoned", "unmute abandoned"]);
    let _ = play.line("runs list").code(0).stdout_contains(&["abandoned"]);
    assert_eq!(play.pid(2), pid);

    let _ = play.line("restart etcd-2 --yes").code(1);
    take_log(&play);
    let _ = play.line("resume --yes --no-hooks").code(0);
    assert_eq!(take_log(&play), [""; 0]);
    assert_ne!(play.pid(2), pid);
}

#[test]
fn another_machine_runs_the_after_hooks_of_a_killed_run() {
    let play = start_with_hooks();
    set_flag(&play, "drain.waits", true);
    let mut etcdops = play.cli.command().args(["restart", "etcd-2", "--yes"]).spawn().unwrap();
    let log = play.cli.dir("home").join("log");
    wait_until("the drain has begun", || fs::read_to_string(&log).is_ok_and(|text| text.contains("drain")));
    etcdops.kill().unwrap();
    etcdops.wait().unwrap();
    set_flag(&play, "drain.waits", false);
    take_log(&play);

    let run = find_last_run(&play);
    let forget_local_runs = || fs::remove_dir_all(play.cli.dir("state").join("etcdops/runs")).unwrap();
    forget_local_runs();

    let _ = play.line(&format!("runs abandon {run} --from etcd-1 --yes")).code(0);
    assert_eq!(take_log(&play), ["enable etcd-2 abandoned", "unmute abandoned"]);

    // The hosts have the records of the hooks and of the abandonment.
    forget_local_runs();
    let _ = play.line(&format!("resume {run} --from etcd-1 --yes")).code(3).stderr_contains(&["abandoned"]);
}

#[test]
fn hook_that_stops_etcd_refuses_maintenance_and_is_skipped_in_a_recovery() {
    let play = start_with_hooks();
    let stop = "title: Stop\nparameters: {host: {type: host}}\nsteps:\n  \
                - {id: stop, hosts: \"${{ host }}\", do: {service.stop: {fence: \"${{ host.up }}\"}}}\n";
    play.cli.write("team/drain.yaml", stop);
    let reason = "a hook may not stop or start etcd";

    let _ = play.line("runbooks check").code(2).stdout_contains(&[reason, "drain.yaml:4"]);
    let _ = play.line("restart etcd-2 --yes").code(3).stderr_contains(&[reason]);
    assert_eq!(take_log(&play), [""; 0]);

    let _ = play.line("backup --yes").code(0);
    set_flag(&play, "silence.fails", true);
    fs::remove_file(play.cli.work().join("team/enable.yaml")).unwrap();
    let _ = play.line("runbooks check").code(2).stderr_contains(&["`enable`", "not found"]);

    let recovered = play.line("recover --from-backup --yes").code(0);
    let _ = recovered
        .stderr_contains(&["The hook drain is skipped", "The hook enable is skipped"])
        .stdout_contains(&["The hook silence failed"]);
    assert_eq!(take_log(&play), ["silence", "unmute succeeded"]);
    let _ = play.line("health").code(0);
}

#[test]
fn a_misspelled_hook_key_refuses_only_maintenance() {
    let play = start_with_hooks();
    let inventory = fs::read_to_string(play.cli.work().join("ops.yaml")).unwrap();
    play.cli.write("ops.yaml", &inventory.replace("before_run", "befor_run"));

    let _ = play.line("restart etcd-2 --yes").code(2).stderr_contains(&["ops.yaml:2", "befor_run"]);
    let _ = play.line("config check").stdout_contains(&["befor_run"]);
    let _ = play.line("backup --yes").code(0);
    assert_eq!(take_log(&play), [""; 0]);

    play.kill(2);
    play.kill(3);
    let _ = play.line("start etcd-2 etcd-3 --yes").code(0).stderr_contains(&["An invalid hook is skipped"]);
    assert_eq!(take_log(&play), ["enable etcd-2 succeeded", "enable etcd-3 succeeded", "unmute succeeded"]);
}
