//! `health` on hosts with a slow SSH login.

use serde_json::Value;

use crate::support::lab::Lab;
use crate::support::wait_until;

fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn slow_host_is_awaited_or_reported_as_not_checked() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "kept", "value"]);
    let sound = lab.etcdops(&["health", "--timeout", "30s"]).expect_success();
    assert_eq!(sound.lines().next(), Some("lab is healthy: 3 of 3 members up, can lose 1"), "{sound}");

    lab.exec("etcd-3", "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd; echo 'sleep 2.5' >/etc/ssh/sshrc");
    let slow = flat(&lab.etcdops(&["health", "--timeout", "30s"]).expect_success());
    assert!(slow.starts_with("lab is healthy but at risk: 3 of 3 members up, can lose 0"), "{slow}");
    assert!(slow.contains("FORCE_NEW_CLUSTER") && !slow.contains("not checked"), "{slow}");

    lab.exec("etcd-3", "echo 'sleep 20' >/etc/ssh/sshrc");
    let line = lab.etcdops(&["health", "-o", "nagios", "--timeout", "5s"]);
    assert_eq!(line.code, Some(1), "{line:#?}");
    assert!(line.stdout.contains("not checked: ") && line.stdout.contains("etcd-3 (SSH timed out"), "{line:#?}");
    let metrics = lab.etcdops(&["health", "-o", "prometheus", "--timeout", "3s"]).expect_success();
    let incomplete = metrics.lines().find(|line| line.starts_with("etcdops_cluster_checks_incomplete{"));
    assert!(incomplete.is_some_and(|line| !line.ends_with(" 0")), "{metrics}");
    lab.exec("etcd-3", "rm /etc/ssh/sshrc; sed -i /FORCE_NEW_CLUSTER/d /etc/default/etcd");

    let tried = || -> Value {
        let ran = lab.etcdops(&["health", "--no-ssh", "--try-write", "-o", "json", "--timeout", "6s"]);
        serde_json::from_str(&ran.stdout).unwrap()
    };
    assert_eq!(tried()["writes"]["accepted"], true);
    assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]).trim(), "value");
    wait_until("the cluster is healthy", || lab.etcdops(&["health", "-o", "nagios"]).code == Some(0));
}
