//! Runs from a command line: plans that are kept, runs that are cut off, and how they go on.

use std::path::PathBuf;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::etcd::questions::World;
use crate::support::cli::Cli;
use crate::support::wait_until;

/// Two changes; the first one takes until it is let go.
const SLOW: &str = "\
title: Something slow
steps:
  - id: slow
    hosts: etcd-1
    do: {host.run: {script: 'echo x >>WORK/ran; until [ -e WORK/go ]; do sleep 0.05; done', repeatable: true}}
    within: 2m
  - {id: second, hosts: etcd-1, do: {host.run: {argv: [touch, WORK/second], repeatable: true}}}
";

/// A playground, and the slow runbook.
struct Slow(World);

impl Slow {
    fn new() -> Self {
        let world = World::new();
        let work = world.0.work().display().to_string();
        world.0.write("slow.yaml", &SLOW.replace("WORK", &work));
        Self(world)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.0.work().join(name)
    }

    /// The number of attempts of the first change.
    fn ran(&self) -> usize {
        std::fs::read_to_string(self.file("ran")).map_or(0, |text| text.lines().count())
    }

    fn has_begun(&self) {
        wait_until("the slow change has begun", || self.ran() > 0);
    }

    fn let_go(&self) {
        self.0.0.write("go", "");
    }

    /// A run of it, without a terminal.
    fn begun(&self) -> Child {
        let mut command = self.0.0.command();
        command.args(["run", "./slow.yaml", "--yes"]);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        self.has_begun();
        child
    }

    /// Goes on to the same end: each change once.
    fn ends_well(&self, run: &str) {
        let _ = self.0.0.run(["resume", run, "--yes"]).code(0);
        assert!(self.file("second").exists());
        assert_eq!(self.ran(), 1, "begun once");
        assert_eq!(self.0.runs()[0]["state"], "done");
    }
}

fn signal(child: &Child, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
    kill_process(pid, signal).unwrap();
}

#[test]
fn closed_terminal_stops_a_run_after_its_current_call() {
    let slow = Slow::new();
    let terminal = slow.0.terminal("run ./slow.yaml --yes");
    slow.has_begun();
    drop(terminal);
    slow.let_go();
    wait_until("the run has stopped", || slow.0.runs()[0]["state"] == "stopped");
    assert!(!slow.file("second").exists(), "nothing more was begun");
    slow.ends_well(slow.0.runs()[0]["id"].as_str().unwrap());
}

#[test]
fn sighup_stops_a_run_with_exit_code_5() {
    let slow = Slow::new();
    let mut child = slow.begun();
    // However often it comes: it never means "now".
    for _ in 0..3 {
        signal(&child, Signal::HUP);
    }
    slow.let_go();
    assert_eq!(child.wait().unwrap().code(), Some(5));
    assert!(!slow.file("second").exists(), "nothing more was begun");
    let run = slow.0.runs()[0]["id"].as_str().unwrap().to_owned();
    let resume = format!("etcdops resume {run}");
    let _ = slow.0.0.run(["health"]).code(0).stdout_contains(&[&resume]);
    slow.ends_well(&run);
    let health = slow.0.0.run(["health"]).code(0);
    assert!(!health.stdout.contains(&resume), "{}", health.stdout);
}

#[test]
fn resume_shows_remaining_and_uncertain_steps_and_prompts() {
    let slow = Slow::new();
    let mut child = slow.begun();
    signal(&child, Signal::KILL);
    child.wait().unwrap();
    let run = slow.0.runs()[0]["id"].as_str().unwrap().to_owned();
    let record = slow.0.0.dir("state").join(format!("etcdops/runs/{run}/journal.jsonl"));
    let before = std::fs::read(&record).unwrap();

    let mut asked = slow.0.terminal(&format!("resume {run}"));
    let shown = asked.wait_for_text(crate::support::terminal::PROCEED);
    for words in ["2 of 2 steps remain", "Outcome unknown, will be checked first: etcd-1: run: echo", "run: touch"] {
        assert!(shown.contains(words), "{words}: {shown}");
    }
    asked.send("n\r");
    asked.wait_for_exit(4);
    let _ = slow.0.0.run(["resume", &run]).code(3).stderr_contains(&["not a terminal", "--yes"]);
    assert_eq!(std::fs::read(&record).unwrap(), before, "nothing was agreed to");

    slow.let_go();
    slow.ends_well(&run);
}

#[test]
fn stale_lock_is_removed_and_blocks_no_run() {
    let slow = Slow::new();
    let cli = &slow.0.0;
    let mut child = slow.begun();
    let marker = cli.dir("data").join("etcdops/playground/hosts/etcd-2/state/playground.run");
    let text = std::fs::read(&marker).unwrap();
    slow.let_go();
    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert!(!marker.exists(), "it is taken away at the end");
    let run = slow.0.runs()[0]["id"].as_str().unwrap().to_owned();
    for command in [vec!["runs", "abandon", &run], vec!["resume", &run]] {
        // As if its host had been unreachable at the end, and unknown to all.
        etcdops::base::files::write_private(&marker, &text).unwrap();
        let _ = cli.run(&command).code(0).stderr_contains(&["stale lock from etcd-2"]);
        assert!(!marker.exists());
    }
    // The next run needs no such command: the record here proves that this one is over.
    etcdops::base::files::write_private(&marker, &text).unwrap();
    let _ = cli.run(["restart", "etcd-1", "--yes"]).code(0);
    assert!(!marker.exists());
}

#[test]
fn saved_plan_is_applied_once_and_only_to_its_cluster() {
    let world = World::new();
    let run = |words: &[&str]| world.0.run(words);
    for file in ["one.plan", "two.plan"] {
        let _ = run(&["plan", "restart", "--set", "hosts=etcd-1", "--plan-out", file]).code(0);
    }
    let _ = run(&["apply", "one.plan"]).code(3).stderr_contains(&["not a terminal", "--yes"]);
    // A cluster of one's own precedes the playground: a plan knows its own, and the suggested commands name it.
    world.0.write("etcdops.yaml", "clusters: {own: {endpoints: ['http://127.0.0.1:1']}}\n");
    let told = run(&["stop", "etcd-1", "etcd-2", "--cluster", "playground"]).code(3);
    let _ = told.stderr_contains(&["--accept quorum"]);
    let wrong = run(&["apply", "one.plan", "--yes", "--cluster", "own"]).code(2);
    let _ = wrong.stderr_contains(&["the plan is for cluster playground"]);
    assert_eq!(world.runs(), [Value::Null; 0], "a plan is no run");
    let applied = run(&["apply", "one.plan", "--yes"]).code(0);
    let _ = applied.stdout_contains(&["playground is healthy: 3 of 3 members up.", "Details: etcdops runs show"]);
    assert_eq!(world.runs()[0]["state"], "done");
    let again = || {
        let _ = run(&["apply", "one.plan", "--yes"])
            .code(3)
            .stderr_contains(&["was already applied", "nothing was changed"]);
    };
    again();
    // Another account has the plan, and no record of the run: its hosts have one.
    let state = world.0.dir("state");
    let aside = state.with_extension("aside");
    std::fs::rename(&state, &aside).unwrap();
    again();
    if state.exists() {
        std::fs::remove_dir_all(&state).unwrap();
    }
    std::fs::rename(&aside, &state).unwrap();

    // Done, and the cluster is degraded by it: no failure, and not in silence.
    let _ = run(&["stop", "etcd-3", "--yes", "--cluster", "playground"])
        .code(0)
        .stdout_contains(&["playground is degraded: 2 of 3 members up, can lose 0."])
        .stderr_contains(&["etcd-3 is not healthy", "etcdops --cluster playground health"]);
    let health = run(&["health", "--cluster", "playground"]).code(10);
    let _ = health.stdout_contains(&["Run: etcdops --cluster playground start etcd-3"]);
    let _ = run(&["apply", "two.plan", "--yes"]).code(3).stderr_contains(&[
        "has changed since",
        "etcd-3 was healthy",
        "nothing was changed",
    ]);
    assert_eq!(world.runs()[0]["state"], "refused");
    let _ = run(&["start", "etcd-3", "--yes", "--cluster", "playground"]).code(0);
    let _ = run(&["apply", "two.plan", "--yes"]).code(0);
}

#[test]
fn a_backup_ends_with_its_name_and_path_and_quiet_runs_print_nothing_else() {
    let world = World::new();
    let quiet = world.0.run(["backup", "--yes", "-q"]).code(0).stderr("");
    let listed: Value = serde_json::from_str(&world.0.run(["backups", "list", "-o", "json"]).stdout).unwrap();
    let _ = quiet.stdout(&format!("{}\n", listed["backups"][0]["name"].as_str().unwrap()));

    let taken = world.0.run(["backup", "--yes"]).code(0).stdout_contains(&["✓ ", " KiB)", "  Name  "]);
    let path = taken.stdout.lines().last().and_then(|line| line.strip_prefix("  Path  ")).unwrap();
    let path = path.replace("$ROOT", &world.0.work().parent().unwrap().to_string_lossy());
    assert!(std::path::Path::new(&path).is_file(), "{path}");

    let _ = world.0.run(["restart", "etcd-1", "--yes", "-q"]).code(0).stdout("").stderr("");
}

#[test]
fn usage_errors_give_nagios_unknown_and_a_mistyped_guard_gets_a_suggestion() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", "clusters: {a: {endpoints: ['http://127.0.0.1:1'], bogus: 1}}");
    let missing = ["health", "--endpoints", "https://127.0.0.1:1", "--cacert", "none.pem", "-o", "nagios"];
    for words in [vec!["health", "-o", "nagios"], vec!["health", "-o", "nagios", "--bogus"], missing.to_vec()] {
        let ran = cli.run(&words).code(3);
        assert!(ran.stdout.starts_with("ETCD UNKNOWN - "), "{words:?}: {}", ran.stdout);
        assert_eq!(ran.stdout.lines().count(), 1, "{words:?}: {}", ran.stdout);
        assert!(!ran.stderr.is_empty(), "{words:?}: a person is told more");
    }
    let _ = cli.run(["health", "-o", "json", "--bogus"]).code(2).stdout("");
    cli.write("etcdops.yaml", "clusters: {a: {endpoints: ['http://127.0.0.1:1']}}");
    let _ = cli
        .run(["restart", "etcd-1", "--accept", "qourum", "--yes"])
        .code(2)
        .stderr_contains(&["qourum", "did you mean `--accept quorum`?"]);
}

#[test]
fn a_run_of_another_session_is_followed_to_its_end_and_reported() {
    let slow = Slow::new();
    let mut child = slow.begun();
    let mut follower = slow.0.terminal("runs show --follow");
    follower.wait_for_text("running");
    slow.let_go();
    let shown = follower.wait_for_exit(0);
    assert!(shown.contains("run: touch") && shown.contains("done"), "{shown}");
    assert_eq!(child.wait().unwrap().code(), Some(0));

    let cli = &slow.0.0;
    let page = cli.run(["runs", "report"]).code(0).stdout;
    assert!(page.starts_with("<!doctype html>") && page.contains("Timeline"), "{page}");
    let text = cli.run(["runs", "report", "--as", "markdown"]).code(0).stdout;
    assert!(text.starts_with("# ") && text.contains("## Plan"), "{text}");
    let run = slow.0.runs()[0]["id"].as_str().unwrap().to_owned();
    slow.0.terminal("runs report").wait_for_exit(0);
    assert!(slow.file(&format!("{run}.html")).exists());
    let again = slow.0.terminal("runs report").wait_for_exit(3);
    assert!(again.contains("already exists"), "{again}");
}
