//! The playground with real etcd processes on loopback.

mod accidents;
mod authentication;
mod clients;
mod corrupt;
mod hooks;
mod jobs;
mod json_reference;
mod leases;
mod lost_data;
mod recovery;
mod revision_bump;
mod team_runbooks;
mod tour;
mod without_tools;

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::{DEFAULT_VERSION, binary_dir};

/// A world with a playground that is taken down at the end, also of a test that fails.
struct Play {
    cli: Cli,
}

impl Play {
    fn new() -> Self {
        Self { cli: Cli::new() }
    }

    fn run(&self, words: &[&str]) -> CliOutput {
        self.cli.run(words)
    }

    fn up(&self, version: &str) -> CliOutput {
        let etcd = binary_dir(version);
        self.run(&["playground", "up", "--etcd", etcd.to_str().unwrap()])
    }

    fn up_with_sample(&self, version: &str) {
        let etcd = binary_dir(version);
        let _ = self.run(&["playground", "up", "--sample", "--etcd", etcd.to_str().unwrap()]).code(0);
    }

    /// Runs a command line whose words have no spaces.
    fn line(&self, line: &str) -> CliOutput {
        self.cli.run(line.split(' '))
    }

    fn endpoint(&self, number: usize) -> String {
        let state = fs::read(self.dir().join("playground.json")).unwrap();
        let state: Value = serde_json::from_slice(&state).unwrap();
        format!("127.0.0.1:{}", state["hosts"][number - 1]["client_port"])
    }

    /// The keys and values of one member, as etcdctl prints them.
    fn read_keys(&self, number: usize) -> String {
        let mut etcdctl = self.cli.command_at(&binary_dir(DEFAULT_VERSION).join("etcdctl"));
        let output =
            etcdctl.env_clear().args(["--endpoints", &self.endpoint(number), "get", "--prefix", "/"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn dir(&self) -> PathBuf {
        self.cli.dir("data").join("etcdops/playground")
    }

    fn host(&self, number: usize) -> PathBuf {
        self.dir().join(format!("hosts/etcd-{number}"))
    }

    fn pid(&self, number: usize) -> u32 {
        let text = fs::read_to_string(self.host(number).join("pid")).unwrap();
        text.split_whitespace().next().unwrap().parse().unwrap()
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.run(&["playground", "status", "-o", "json"]).stdout).unwrap()
    }

    /// Ends a member as a crash would.
    fn kill(&self, number: usize) {
        let pid = rustix::process::Pid::from_raw(i32::try_from(self.pid(number)).unwrap()).unwrap();
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
        wait_for("the killed member is gone", || !attempts(self.pid(number)));
    }
}

fn attempts(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| {
        let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
        !matches!(state, Some('Z' | 'X') | None)
    })
}

fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(20);
    while !holds() {
        assert!(Instant::now() < end, "never came true: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn up_and_down_are_idempotent() {
    let play = Play::new();
    let _ = play
        .up("3.4.23")
        .code(0)
        .stdout_contains(&[
            "The playground is up: 3 members, etcd 3.4.23",
            "etcdops --cluster playground health",
            "etcdops playground down",
        ])
        .stderr_contains(&["not systemd units", "boot"]);
    assert_eq!(fs::metadata(play.dir()).unwrap().permissions().mode() & 0o777, 0o700);
    let pids: Vec<u32> = (1..=3).map(|number| play.pid(number)).collect();
    let _ = play.run(&["playground", "up"]).code(0).stdout_contains(&["is already up", "all healthy"]);
    assert_eq!(pids, (1..=3).map(|number| play.pid(number)).collect::<Vec<_>>());
    let status = play.run(&["playground", "status"]).code(0);
    assert_eq!(status.stdout.matches("running").count(), 3, "{}", status.stdout);
    assert_eq!(status.stdout.matches("healthy, leader").count(), 1, "{}", status.stdout);
    let _ = play.run(&["health", "--cluster", "playground"]).code(0);

    let _ = play.run(&["playground", "down"]).code(0).stdout_contains(&["Stopped etcd-1, etcd-2, etcd-3", "Removed"]);
    assert!(pids.iter().all(|pid| !attempts(*pid)));
    let left: Vec<_> = fs::read_dir(play.cli.dir("data").join("etcdops")).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
    let _ = play.run(&["playground", "down"]).code(0).stdout_contains(&["No playground to delete"]);
    let _ =
        play.run(&["playground", "status"]).code(3).stderr_contains(&["no playground found", "etcdops playground up"]);
}

#[test]
fn a_killed_member_is_shown_and_started_again_with_its_data() {
    let play = Play::new();
    let _ = play.up("3.5.35").code(0);
    play.kill(2);
    // Until the others have elected a leader there is no quorum to prove.
    wait_for("two of three have a leader", || play.run(&["playground", "status"]).code == 10);
    let observed = play.run(&["playground", "status"]).code(10).stderr_contains(&["etcdops playground up"]);
    let row = observed.stdout.lines().find(|line| line.starts_with("etcd-2")).unwrap();
    assert!(row.contains("dead") && row.contains("not running"), "{row}");
    let others = [play.pid(1), play.pid(3)];
    let _ = play.run(&["playground", "up"]).code(0).stdout_contains(&["up again: started etcd-2"]);
    assert_eq!(others, [play.pid(1), play.pid(3)]);
    // As after a power cut: nothing runs, everything is on the disk.
    for number in 1..=3 {
        play.kill(number);
    }
    let _ = play.run(&["playground", "status"]).code(11);
    let _ = play.run(&["playground", "up"]).code(0).stdout_contains(&["started etcd-1, etcd-2, etcd-3"]);
    let status = play.status();
    assert!(status["hosts"].as_array().unwrap().iter().all(|host| host["healthy"] == true), "{status:#}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test starts a process of its own")]
fn down_terminates_pending_revert_timers() {
    let play = Play::new();
    let _ = play.up("3.5.35").code(0);
    let mut waiting =
        std::process::Command::new("sh").args(["-c", "sleep 300; true"]).process_group(0).spawn().unwrap();
    let stat = fs::read_to_string(format!("/proc/{}/stat", waiting.id())).unwrap();
    let started = stat.rsplit_once(") ").unwrap().1.split(' ').nth(19).unwrap();
    let record = play.cli.write("record", &format!("{} {started}\n", waiting.id()));
    fs::copy(record, play.host(2).join("state/debug-log.lease.pid")).unwrap();
    let _ = play.run(&["playground", "down"]).code(0);
    assert_eq!(waiting.wait().unwrap().signal(), Some(15));
}

#[test]
fn one_member_and_a_spare_start_on_every_version() {
    for version in ["3.3.25", "3.4.23", "3.5.16", "3.6.16", "3.7.3"] {
        let dir = binary_dir(version);
        let play = Play::new();
        let program = dir.join("etcd");
        let words = ["playground", "up", "--members", "1", "--spares", "1", "--etcd", program.to_str().unwrap()];
        let _ = play.run(&words).code(0).stdout_contains(&[&format!("1 member, etcd {version}")]);
        let status = play.status();
        assert_eq!(status["hosts"][0]["role"], "leader", "{status:#}");
        assert_eq!(status["hosts"][1]["process"], "stopped", "{status:#}");
        let _ = play.run(&["playground", "up"]).code(0).stdout_contains(&["is already up"]);
        let _ = play
            .run(&["playground", "up", "--members", "3"])
            .code(3)
            .stderr_contains(&["1 member and 1 spare host", "playground down"]);
    }
}

#[test]
fn missing_or_invalid_etcd_binary_is_reported_and_leaves_no_files() {
    let mut play = Play::new();
    let empty = play.cli.work().display().to_string();
    let fake = play.cli.write("etcd", "#!/bin/sh\necho hello\n");
    fs::set_permissions(&fake, fs::Permissions::from_mode(0o755)).unwrap();
    let _ =
        play.run(&["playground", "up", "--etcd", &empty]).code(2).stderr_contains(&["is not etcd", "hello", "--etcd"]);
    let _ = play
        .run(&["playground", "up", "--etcd", "/nowhere/etcd"])
        .code(2)
        .stderr_contains(&["/nowhere/etcd", "--etcd"]);
    play.cli.set("PATH", "/nowhere");
    let _ = play.run(&["playground", "up", "-v"]).code(3).stderr_contains(&[
        "etcd not found on PATH",
        "apt-get install etcd-server",
        "--etcd",
    ]);
    let _ = play.run(&["playground", "up", "--members", "0"]).code(2).stderr_contains(&["1 to 9"]);
    assert!(!play.dir().exists());
}

#[test]
fn a_port_that_was_taken_meanwhile_is_named() {
    let play = Play::new();
    let _ = play.up("3.5.35").code(0);
    let state: Value = serde_json::from_str(&fs::read_to_string(play.dir().join("playground.json")).unwrap()).unwrap();
    let port = u16::try_from(state["hosts"][1]["peer_port"].as_u64().unwrap()).unwrap();
    play.kill(2);
    let mut holder = None;
    wait_for("the killed member's port is free", || {
        holder = TcpListener::bind(("127.0.0.1", port)).ok();
        holder.is_some()
    });
    let _ = play.run(&["playground", "up"]).code(3).stderr_contains(&[
        "etcd-2",
        &port.to_string(),
        "taken by another program",
        "playground down",
    ]);
    drop(holder);
    let _ = play.run(&["playground", "up"]).code(0).stdout_contains(&["started etcd-2"]);
}

#[test]
fn two_playgrounds_are_isolated_and_a_failed_start_is_reported() {
    let (one, two) = (Play::new(), Play::new());
    let _ = one.up("3.5.35").code(0);
    let _ = two.up("3.5.35").code(0);
    two.kill(1);
    let env = two.host(1).join("env");
    let text = fs::read_to_string(&env).unwrap().replace("ETCD_NAME=etcd-1", "ETCD_SNAPSHOT_COUNT=x\nETCD_NAME=etcd-1");
    two.cli.write("env", &text);
    fs::copy(two.cli.work().join("env"), &env).unwrap();
    let _ = two.run(&["playground", "up"]).code(1).stderr_contains(&["etcd-1", "playground status"]);
    let _ = one.run(&["playground", "status"]).code(0);
}
