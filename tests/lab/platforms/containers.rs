//! etcd in containers of podman and docker, with a unit and without one.

use std::fs;

use crate::support::lab::{Finished, Lab};
use crate::support::membership::{assert_healthy_with, change, print_workload_summary};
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
    assert_healthy_with(lab, &HOSTS);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "later"]), "");
    lose(lab, "etcd-2");
    lose(lab, "etcd-3");
    wait_until("the quorum is lost", || lab.etcdops(&["recover", "--force-new-cluster", "--plan"]).code == Some(0));
    ends(lab, &["recover", "--force-new-cluster", "etcd-1", "--yes"], 0);
    assert_healthy_with(lab, &HOSTS);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
    assert!(!process(lab, "etcd-1").to_ascii_lowercase().contains("force"));
}

#[test]
fn maintenance_membership_and_recovery_work_with_podman() {
    let lab = Lab::up(&["--engine", "podman", "--members", "3", "--spare", "1", "--tls", "--settled"]);
    let writer = Writer::start(&lab, VERSION, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    everyday(&lab);
    crate::lab::settings::changes::changes_and_rolls_back(&lab);
    lose(&lab, "etcd-3");
    change(&lab, &["replace-member", "etcd-3"]);
    change(&lab, &["add-member", "etcd-4"]);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
    change(&lab, &["remove-member", "etcd-4"]);
    assert_eq!(process(&lab, "etcd-4"), "");
    assert_ne!(lab.try_exec("etcd-4", "systemctl start etcd").code, Some(0), "it is fenced");
    ends(&lab, &["backup", "--offline", "etcd-2", "--yes"], 0);
    assert_healthy_with(&lab, &HOSTS);
    print_workload_summary("members in containers", writer.end(&lab));
    recoveries(&lab);
}

#[test]
fn commands_work_with_settings_in_docker_environment_variables() {
    let lab = Lab::up(&["--engine", "docker", "--members", "3", "--tls", "--settled"]);
    everyday(&lab);
    change(&lab, &["update-member", "etcd-1", "--peer-url", "https://etcd-1:2390"]);
    let runs = process(&lab, "etcd-1");
    let listens = |line: &str| line.starts_with("ETCD_LISTEN_PEER_URLS=") && line.ends_with(":2390");
    assert!(runs.lines().any(listens), "{runs}");
    recoveries(&lab);
}

/// Replaces the unit with a container that has a named volume and runs as a user without an account.
const STANDALONE: &str = "
set -e
rm /etc/systemd/system/etcd.service
systemctl daemon-reload
systemctl enable --quiet --now docker
/usr/lib/etcdops-lab/prepare docker
chown 1001 \"$(docker volume inspect -f '{{.Mountpoint}}' \"$(docker volume create data)\")\"
docker run -d --name member --restart always --network host --user 1001 -v data:/data quay.io/coreos/etcd:v3.5.35 \\
  /usr/local/bin/etcd --name etcd-1 --data-dir /data/etcd --initial-cluster etcd-1=http://etcd-1:2380 \\
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd-1:2379 \\
  --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://etcd-1:2380
";

const FENCE: &str = "
title: Fence
steps:
  - {id: fence, hosts: [etcd-1], risk: destroy, allow: [quorum_loss], do: {service.stop: {fence: true}}}
";

#[test]
fn fence_without_a_unit_survives_a_reboot_until_a_restore_lifts_it() {
    let lab = Lab::up(&["--engine", "docker", "--members", "1", "--no-start"]);
    lab.exec("etcd-1", STANDALONE);
    let inventory = lab.dir().join("etcdops.yaml");
    let text = fs::read_to_string(&inventory).unwrap();
    fs::write(&inventory, text.replacen("    endpoints:", "    service: {container: member}\n    endpoints:", 1))
        .unwrap();
    wait_until("etcd accepts a write", || lab.try_etcdctl(&["put", "kept", "yes"]).code == Some(0));
    ends(&lab, &["backup", "--yes"], 0);
    let runbook = lab.dir().join("fence.yaml");
    fs::write(&runbook, FENCE).unwrap();
    ends(&lab, &["run", runbook.to_str().unwrap(), "--yes"], 0);

    lab.kill("etcd-1");
    lab.start("etcd-1");
    let state =
        "systemctl start docker && docker inspect -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' member";
    assert_eq!(lab.exec("etcd-1", state), "exited no\n");
    assert!(ends(&lab, &["logs", "--since", "1h"], 0).contains("ready to serve client requests"));

    lab.exec("etcd-1", "rm -r /var/lib/docker/volumes/data/_data/etcd");
    ends(&lab, &["recover", "--from-backup", "--yes"], 0);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
    assert_eq!(lab.exec("etcd-1", state), "running always\n");
}

#[test]
fn podman_runs_etcd_without_tls() {
    let lab = Lab::up(&["--engine", "podman", "--members", "1"]);
    lab.etcdctl(&["put", "key", "value"]);
    lab.etcdops(&["config", "check"]).expect_success();
}
