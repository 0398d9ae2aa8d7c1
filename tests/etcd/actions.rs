//! Actions that write files and speak HTTP, on a real host and a real etcd.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;

use serde_json::Value;

use crate::etcd::questions::World;
use crate::support::etcd::{DEFAULT_VERSION, Port, binary_dir};
use crate::support::wait_until;

const BOOK: &str = "\
title: Files, and what a member answers
parameters:
  folder: {type: path}
  member: {type: url}
requires:
  - http: {url: '${{ member }}/health', contains: '\"health\":\"true\"'}
steps:
  - {id: ask, do: {http.request: {url: '${{ member }}/version'}}}
  - {id: write, hosts: etcd-1, do: {file.write: {path: '${{ folder }}/a b', content: \"it's\\n$(x) `y`\\n\", mode: '640'}}}
  - {id: told, hosts: etcd-1, do: {file.write: {path: '${{ folder }}/told', content: '${{ steps.ask.body }}'}}}
  - {id: aside, hosts: etcd-1, do: {file.move_aside: {path: '${{ folder }}/old'}}}
";

fn client_url(world: &World) -> String {
    let members = world.0.run(["members", "-o", "json"]).code(0);
    let members: Value = serde_json::from_str(&members.stdout).unwrap();
    members["members"][0]["endpoint"].as_str().unwrap().to_owned()
}

fn arguments(dir: &Path, member: &str) -> Vec<String> {
    let dir = format!("folder={}", dir.display());
    let member = format!("member={member}");
    ["run", "book.yaml", "--yes", "--set", &dir, "--set", &member].map(str::to_owned).into()
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn file_and_http_actions_work() {
    let world = World::new();
    world.0.write("book.yaml", BOOK);
    world.0.write("files/old/data", "kept\n");
    let dir = world.0.work().join("files");
    let member = client_url(&world);

    // There is no answer: nothing is changed.
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let refused = world.0.run(arguments(&dir, &format!("http://{nobody}"))).code(3);
    let _ = refused.stderr_contains(&["connection refused", "nothing was changed"]);
    assert!(!dir.join("told").exists() && dir.join("old").exists());

    let _ = world.0.run(arguments(&dir, &member)).code(0);
    assert_eq!(text(&dir.join("a b")), "it's\n$(x) `y`\n");
    let told: Value = serde_json::from_str(&text(&dir.join("told"))).unwrap();
    assert!(told["etcdserver"].is_string(), "{told}");
    let run = world.runs()[0]["id"].as_str().unwrap().to_owned();
    assert!(!dir.join("old").exists());
    assert_eq!(text(&dir.join(format!("old.etcdops-{run}.old/data"))), "kept\n");

    what_manual_prints_can_be_typed(&world);
}

/// Each change has its line, be it a remark; and a backup by hand is one.
#[expect(clippy::disallowed_methods, reason = "a shell types what is shown")]
fn what_manual_prints_can_be_typed(world: &World) {
    let shown = |words: &str| {
        let words = words.split(' ').chain(["--manual"]);
        world.0.run(words).code(0).stdout
    };
    let members = world.0.run(["members", "-o", "json"]).code(0);
    let members: Value = serde_json::from_str(&members.stdout).unwrap();
    let third = &members["members"][2];
    for (words, line) in [
        ("remove-member etcd-3", format!(" member remove {}  #", third["id"].as_str().unwrap())),
        ("restart etcd-1", "# only if etcd-1 leads".to_owned()),
        ("debug-log on etcd-1", "# set the override debug-log".to_owned()),
        ("update-member etcd-2 --peer-url http://127.0.0.1:29999", "/etcd-2/env: ETCD_LISTEN_PEER_URLS=".to_owned()),
        ("backup", "# verify backup <name>".to_owned()),
    ] {
        let shown = shown(words);
        assert!(shown.contains(&line), "{words}: no `{line}` in {shown}");
        assert!(!shown.contains("systemctl"), "{words}: there is no systemd: {shown}");
    }
    let backup = shown("backup");
    let typed = |line: &&str| ["mkdir", "etcdctl", "etcdutl", "sha256sum"].contains(&line.split(' ').next().unwrap());
    let commands: Vec<&str> = backup.lines().map(str::trim).filter(typed).collect();
    assert_eq!(commands.len(), 4, "{backup}");
    let mut shell = std::process::Command::new("bash");
    let path = format!("{}:/usr/bin:/bin", binary_dir(DEFAULT_VERSION).display());
    // The output contains this variable instead of the world's folder.
    let root = world.0.work().parent().unwrap().to_owned();
    let ended = shell.args(["-uec", &commands.join("\n")]).env("PATH", path).env("ROOT", &root).output().unwrap();
    assert!(ended.status.success(), "{backup}\n{ended:?}");
    let file = commands[2].strip_prefix("sha256sum ").unwrap();
    let file = file.replace("$ROOT", &root.to_string_lossy());
    let _ = world.0.run(["backups", "add", &file, "--name", "by-hand"]).code(0);
}

/// The client port of the member with this name.
fn port_of(world: &World, host: &str) -> u16 {
    let members = world.0.run(["members", "-o", "json"]).code(0);
    let members: Value = serde_json::from_str(&members.stdout).unwrap();
    let all = members["members"].as_array().unwrap();
    let member = all.iter().find(|member| member["name"] == host).unwrap();
    let url = member["endpoint"].as_str().unwrap();
    url.rsplit(':').next().unwrap().parse().unwrap()
}

#[test]
fn failed_start_names_its_cause_and_resume_starts_etcd() {
    let world = World::new();
    let port = port_of(&world, "etcd-3");
    let _ = world.0.run(["stop", "etcd-3", "--yes"]).code(0);
    let guest = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let failed = world.0.run(["start", "etcd-3", "--yes"]).code(1);
    let shown = failed.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    // Noticed at once, or only during the wait: both messages contain the cause.
    let (at_once, later) = ("etcd exited after it started", "etcd on etcd-3 is inactive");
    let told = "another process was using an etcd port. Log: discovery failed: listen tcp";
    assert!([at_once, later].iter().any(|observed| shown.contains(&format!("{observed}: {told}"))), "{shown}");
    let _ = failed.stderr_contains(&["etcdops resume"]);
    drop(guest);
    let _ = world.0.run(["resume", "--yes"]).code(0);
    let _ = world.0.run(["health"]).code(0);
    one_that_was_started_by_hand_is_not_taken_for_stopped(&world);
}

/// Assumes that etcd-3 is stopped, and continues.
const STOP: &str = "\
title: Stop etcd-3 and go on
steps:
  - {id: stop, hosts: etcd-3, do: {service.stop: {}}, within: 3s}
  - {id: on, hosts: etcd-3, do: {host.run: {argv: [touch, WORK/went-on], repeatable: true}}}
";

/// The running process does not belong to the unit; only the data directory that it uses reveals it, and neither its ports nor anything
/// else.
#[expect(clippy::disallowed_methods, reason = "the test starts etcd itself")]
fn one_that_was_started_by_hand_is_not_taken_for_stopped(world: &World) {
    let went_on = world.0.work().join("went-on");
    let book = STOP.replace("WORK", &world.0.work().display().to_string());
    world.0.write("stop.yaml", &book);
    let _ = world.0.run(["stop", "etcd-3", "--yes"]).code(0);
    let dir = world.0.dir("data").join("etcdops/playground/hosts/etcd-3");
    let (client, peer) = (Port::take(), Port::take());
    let mut by_hand = std::process::Command::new(text(&dir.join("argv")).trim());
    by_hand.env_clear().stdout(Stdio::null()).stderr(Stdio::null());
    for (name, value) in text(&dir.join("env")).lines().filter_map(|line| line.split_once('=')) {
        let elsewhere = match name {
            "ETCD_LISTEN_CLIENT_URLS" => format!("http://127.0.0.1:{}", client.number),
            "ETCD_LISTEN_PEER_URLS" => format!("http://127.0.0.1:{}", peer.number),
            _ => value.to_owned(),
        };
        by_hand.env(name, elsewhere);
    }
    let mut by_hand = by_hand.spawn().unwrap();
    wait_until("it holds its data", || {
        let open = fs::read_dir(format!("/proc/{}/fd", by_hand.id())).unwrap().flatten();
        let mut open = open.filter_map(|entry| fs::read_link(entry.path()).ok());
        open.any(|path| path.ends_with("member/snap/db"))
    });
    let failed = world.0.run(["run", "./stop.yaml", "--yes"]);
    by_hand.kill().unwrap();
    by_hand.wait().unwrap();
    // Nothing was asked of the host.
    let failed = failed.code(3);
    let shown = failed.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    let holder = format!("unit is inactive, but data directory held by {} ", by_hand.id());
    assert!(shown.contains(&holder), "{holder}: {shown}");
    assert!(!went_on.exists(), "the run went on");
    // When it is gone, stopped is believed.
    let _ = world.0.run(["run", "./stop.yaml", "--yes"]).code(0);
    assert!(went_on.exists());
}
