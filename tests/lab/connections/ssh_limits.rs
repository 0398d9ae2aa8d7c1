//! Hosts whose sshd is slow to reach or restricted. etcd's ports are closed to the bastion, so every request depends on ssh.

use std::fs;

use etcdops::base::files::write_private;
use serde_json::Value;

use crate::support::lab::{Finished, Lab};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

pub fn configure_sshd(lab: &Lab, host: &str, line: &str) {
    let listens = "until grep -q ':0016 00000000:0000 0A' /proc/net/tcp; do sleep 0.1; done";
    lab.exec(host, &format!("echo '{line}' >/etc/ssh/sshd_config.d/00-limit.conf; systemctl restart ssh; {listens}"));
}

fn output(finished: &Finished) -> String {
    format!("{} {}", finished.stdout, finished.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn names_the_limit(finished: &Finished, code: i32, limit: &str) {
    let output = output(finished);
    assert_eq!(finished.code, Some(code), "{output}");
    assert!(output.contains(limit), "{output}");
    assert!(!output.contains("--dead") && !output.contains("gone for good"), "{output}");
}

#[test]
fn sshd_limits_are_handled_or_named_and_never_reported_as_a_dead_host() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5.35", "--tls"]);
    lab.etcdctl(&["put", "kept", "value"]);
    let path = lab.dir().join("etcdops.yaml");
    let inventory = fs::read_to_string(&path).unwrap().replacen("    data_dir:", "    api: ssh\n    data_dir:", 1);
    write_private(&path, inventory.as_bytes()).unwrap();
    for host in HOSTS {
        lab.cut(host, &["--from", "bastion", "--port", "2379"]);
        configure_sshd(&lab, host, "MaxSessions 1");
    }

    lab.exec("etcd-3", "systemctl stop etcd; rm -r /var/lib/etcd/*");
    lab.etcdops(&["replace-member", "etcd-3", "--yes"]).expect_success();
    a_slow_jump_host_hides_no_member(&lab);

    let invocation = || lab.exec("etcd-1", "systemctl show -P InvocationID etcd");
    let before = invocation();
    configure_sshd(&lab, "etcd-1", "MaxSessions 0");
    names_the_limit(&lab.etcdops(&["replace-member", "etcd-1", "--yes"]), 3, "MaxSessions");
    for host in HOSTS {
        configure_sshd(&lab, host, "AllowTcpForwarding no");
    }
    names_the_limit(&lab.etcdops(&["health"]), 12, "AllowTcpForwarding");
    names_the_limit(&lab.etcdops(&["restart", "etcd-1", "--yes"]), 3, "does not allow forwarding");
    assert_eq!(invocation(), before, "nothing was changed");

    lab.heal("etcd-3");
    let on_new_member = ["--endpoints", "https://etcd-3:2379", "get", "kept", "--print-value-only", "--consistency=s"];
    assert_eq!(lab.etcdctl(&on_new_member), "value\n");
}

/// The login takes longer than a member may take to respond.
fn a_slow_jump_host_hides_no_member(lab: &Lab) {
    let path = lab.dir().join("ssh/config");
    let direct = fs::read_to_string(&path).unwrap();
    let proxy = format!("sh -c 'sleep 4; exec ssh -F {} -W %h:%p etcd-1'", path.display());
    write_private(&path, format!("Host etcd-2 etcd-3\n  ProxyCommand {proxy}\n\n{direct}").as_bytes()).unwrap();

    // A plan uses the shortest time limits, and refuses this restart unless the other members respond.
    lab.etcdops(&["restart", "etcd-1", "--plan", "--timeout", "30s"]).expect_success();
    lab.exec("etcd-3", "systemctl stop etcd");
    let health = lab.etcdops(&["health", "--timeout", "30s", "-o", "json"]);
    let health: Value = serde_json::from_str(&health.stdout).unwrap();
    assert_eq!(health["quorum"]["healthy"], 2, "{health:#}");
    let problems = health["problems"].as_array().unwrap();
    assert!(problems.iter().any(|problem| problem["code"] == "member-stopped"), "{health:#}");

    write_private(&path, direct.as_bytes()).unwrap();
    lab.etcdops(&["start", "etcd-3", "--yes"]).expect_success();
}
