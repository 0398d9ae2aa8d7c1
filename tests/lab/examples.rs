//! The example runbooks on real hosts: another disk for the data, updates with a reboot, new hosts for all members.

use crate::support::etcd::USUAL;
use crate::support::lab::Lab;
use crate::support::membership::{endpoint, healthy_with, put_away, tell};
use crate::support::writer::Writer;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/runbooks/examples");

#[track_caller]
fn run(lab: &Lab, runbook: &str, set: &[&str]) {
    let file = format!("{EXAMPLES}/{runbook}.yaml");
    let mut words = vec!["run", &file, "--yes", "--write-inventory"];
    words.extend(set.iter().flat_map(|value| ["--set", value]));
    lab.etcdops(&words).good();
}

#[test]
fn every_example_is_right() {
    let cli = crate::support::cli::Cli::new();
    let mut count = 0;
    for entry in std::fs::read_dir(EXAMPLES).unwrap() {
        let path = entry.unwrap().path();
        let _ = cli.run(["runbooks", "check", path.to_str().unwrap()]).code(0).stdout_contains(&["no errors"]);
        count += 1;
    }
    assert_eq!(count, 3);
}

#[test]
fn data_moves_to_another_disk_and_hosts_get_their_updates() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.exec("etcd-2", "install -d -m 700 -o etcd -g etcd /srv/etcd");
    run(&lab, "move-data", &["host=etcd-2", "folder=/srv/etcd"]);
    lab.exec("etcd-2", "test -s /srv/etcd/member/snap/db");
    // Nothing of it hinders the next restart.
    lab.etcdops(&["restart", "etcd-2", "--yes"]).good();
    run(&lab, "patch-hosts", &["hosts=etcd-3", "command=touch /root/updated"]);
    lab.exec("etcd-3", "test -e /root/updated");
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
}

#[test]
fn all_members_move_to_new_hosts_while_clients_write() {
    let lab = Lab::up(&["--members", "3", "--spare", "3", "--etcd", USUAL]);
    let hosts = ["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-5", "etcd-6"];
    lab.etcdctl(&["put", "kept", "yes"]);
    let writer = Writer::start(&lab, USUAL, &hosts);
    run(&lab, "replace-hosts", &[]);
    healthy_with(&lab, &hosts[3..]);
    for old in &hosts[..3] {
        put_away(&lab, old);
    }
    tell("all hosts replaced", writer.end(&lab));
    // The inventory leads to the new ones.
    let health = lab.etcdops(&["health"]).good();
    assert!(!health.contains("etcd-1"), "hosts that have left are no trouble: {health}");
    let new = endpoint(&lab, "etcd-4");
    assert_eq!(lab.etcdctl(&["--endpoints", &new, "get", "--print-value-only", "kept"]), "yes\n");
}
