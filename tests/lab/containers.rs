//! etcd in containers that a unit starts: with podman, as `podman generate systemd` writes the unit, and with docker. `make test-pods`.

use crate::support::lab::{Finished, Lab};
use crate::support::membership::{change, healthy_with, tell};
use crate::support::wait_until;
use crate::support::writer::Writer;

const VERSION: &str = "3.5.35";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

#[track_caller]
fn ends(lab: &Lab, command: &[&str], code: i32) -> String {
    let done: Finished = lab.etcdops(command);
    assert_eq!(done.code, Some(code), "{command:?}\n{}{}", done.stdout, done.stderr);
    let text = format!("{}{}", done.stdout, done.stderr);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The flags and variables with which etcd runs there.
fn process(lab: &Lab, host: &str) -> String {
    lab.exec(
        host,
        "p=$(pgrep -x etcd) && tr '\\0' '\\n' <\"/proc/$p/cmdline\" && tr '\\0' '\\n' <\"/proc/$p/environ\"; true",
    )
}

fn lose(lab: &Lab, host: &str) {
    lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd/default");
}

/// What a person on call does every day, while a client writes.
fn everyday(lab: &Lab) {
    let before = lab.exec("etcd-1", "pgrep -x etcd");
    ends(lab, &["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"], 0);
    assert_ne!(lab.exec("etcd-1", "pgrep -x etcd"), before);
    ends(lab, &["stop", "etcd-2", "--yes"], 0);
    assert_eq!(process(lab, "etcd-2"), "");
    assert!(ends(lab, &["logs", "etcd-2", "--since", "1h"], 0).contains("ready to serve client requests"));
    ends(lab, &["start", "etcd-2", "--yes"], 0);
    ends(lab, &["debug-log", "on", "etcd-3", "--for", "1h", "--yes"], 0);
    let logs = |host: &str| process(lab, host).to_ascii_lowercase().replace('_', "-").contains("log-level=debug");
    assert!(logs("etcd-3"), "{}", process(lab, "etcd-3"));
    ends(lab, &["debug-log", "off", "etcd-3", "--yes"], 0);
    assert!(!logs("etcd-3"), "{}", process(lab, "etcd-3"));
}

/// From a backup, and from the last copy of the data.
fn recoveries(lab: &Lab) {
    lab.etcdctl(&["put", "kept", "yes"]);
    ends(lab, &["backup", "--yes"], 0);
    lab.etcdctl(&["put", "later", "yes"]);
    let backup = lab.newest_backup();
    ends(lab, &["recover", "--from-backup", &backup, "--yes"], 0);
    healthy_with(lab, &HOSTS);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "later"]), "");
    lose(lab, "etcd-2");
    lose(lab, "etcd-3");
    wait_until("the quorum is lost", || lab.etcdops(&["recover", "--from-survivor", "--plan"]).code == Some(0));
    ends(lab, &["recover", "--from-survivor", "etcd-1", "--yes"], 0);
    healthy_with(lab, &HOSTS);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
    assert!(!process(lab, "etcd-1").to_ascii_lowercase().contains("force"));
}

#[test]
#[ignore = "needs container engines: make test-pods"]
fn members_in_containers_of_podman_are_cared_for_like_others() {
    let Some(lab) = Lab::up(&["--engine", "podman", "--members", "3", "--spare", "1", "--tls", "--settled"]) else {
        return;
    };
    let writer = Writer::start(&lab, VERSION, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    everyday(&lab);
    super::settings::changes_and_rolls_back(&lab);
    lose(&lab, "etcd-3");
    change(&lab, &["replace-member", "etcd-3"]);
    change(&lab, &["add-member", "etcd-4"]);
    healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    change(&lab, &["remove-member", "etcd-4"]);
    assert_eq!(process(&lab, "etcd-4"), "");
    assert_ne!(lab.try_exec("etcd-4", "systemctl start etcd").code, Some(0), "it is fenced");
    ends(&lab, &["backup", "--offline", "etcd-2", "--yes"], 0);
    healthy_with(&lab, &HOSTS);
    tell("members in containers", writer.end(&lab));
    recoveries(&lab);
}

#[test]
#[ignore = "needs container engines: make test-pods"]
fn members_in_containers_of_docker_have_their_settings_in_variables() {
    let Some(lab) = Lab::up(&["--engine", "docker", "--members", "3", "--tls", "--settled"]) else {
        return;
    };
    everyday(&lab);
    change(&lab, &["update-member", "etcd-1", "--peer-url", "https://etcd-1:2390"]);
    let runs = process(&lab, "etcd-1");
    let listens = |line: &str| line.starts_with("ETCD_LISTEN_PEER_URLS=") && line.ends_with(":2390");
    assert!(runs.lines().any(listens), "{runs}");
    recoveries(&lab);
}
