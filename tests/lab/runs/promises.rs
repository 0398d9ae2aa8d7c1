//! Faults that no check can see beforehand, on real hosts. The run must notice their effect.

use serde_json::Value;

use crate::lab::harness::image::persist_writes;
use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, members};
use crate::support::runs::run_id;
use crate::support::soak;
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const HOOK: &str = "/etc/systemd/system/etcd.service.d/hook.conf";

/// Runs a script as root before each start of etcd.
fn before_each_start(lab: &Lab, host: &str, script: &str) {
    lab.exec(
        host,
        &format!(
            "cat >/root/hook <<'END'\n{script}\nEND
             mkdir -p $(dirname {HOOK})
             printf '[Service]\\nExecStartPre=+/bin/sh /root/hook\\n' >{HOOK}
             systemctl daemon-reload"
        ),
    );
}

/// The `verified` events of a command, which must exit with this code.
#[track_caller]
fn verifications(lab: &Lab, command: &[&str], code: i32) -> Vec<Value> {
    let done = lab.etcdops(&[command, &["--yes", "-o", "json"]].concat());
    assert_eq!(done.code, Some(code), "{done:#?}");
    let events = done.stdout.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    events.filter(|event| event["event"] == "verified").collect()
}

#[track_caller]
fn assert_breaks(lab: &Lab, command: &[&str], promise: &str) {
    let events = verifications(lab, command, 1);
    assert!(events.last().is_some_and(|last| last["broken"][0]["promise"] == promise), "{events:#?}");
}

#[track_caller]
fn assert_restart_is_verified(lab: &Lab) {
    let events = verifications(lab, &["restart", "etcd-1", "etcd-2", "etcd-3"], 0);
    let is_clean = |event: &Value| event["broken"][0].is_null() && event["unverified"][0].is_null();
    assert!(events.len() == 3 && events.iter().all(is_clean), "{events:#?}");
}

fn pids(lab: &Lab) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, "pidof etcd"))
}

#[test]
fn rolling_restarts_under_load_keep_every_promise() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.6.16", "--tls"]);
    let writer = Writer::start(&lab, "3.6.16", &HOSTS);
    let rounds = if soak() { 20 } else { 3 };
    for _ in 0..rounds {
        assert_restart_is_verified(&lab);
    }
    writer.end(&lab);
}

#[test]
fn a_restore_and_a_reboot_that_start_other_data_fail() {
    let lab = Lab::up(&["--members", "1", "--inventory", "smallest"]);
    lab.etcdctl(&["put", "key", "old"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.etcdctl(&["put", "key", "new"]);
    before_each_start(&lab, "etcd-1", "cd /var/lib/etcd && rm -r default && cp -a default.etcdops-*.old default");
    let output = ends(&lab, &["recover", "--from-backup", "--yes"], 1);
    assert!(output.contains("promised the recovered data"), "{output}");
    assert_eq!(lab.etcdctl(&["get", "key", "--print-value-only"]), "new\n");
    lab.etcdops(&["runs", "abandon", &run_id(lab.bastion()), "--yes"]).expect_success();

    before_each_start(&lab, "etcd-1", "rm -r /var/lib/etcd/default/member");
    assert_breaks(&lab, &["reboot", "etcd-1"], "data");
    assert_eq!(lab.etcdctl(&["get", "key"]), "");
    assert_breaks(&lab, &["resume"], "data");
}

#[test]
fn a_start_and_a_survivor_recovery_that_serve_older_data_fail() {
    let survivor = ["recover", "--force-new-cluster", "etcd-1", "--dead", "etcd-2"];
    for (members, command) in [("1", &["start", "etcd-1"][..]), ("2", &survivor)] {
        let lab = Lab::up(&["--members", members, "--inventory", "smallest"]);
        if command == survivor {
            // A leader that stops hands over its role, which adds a Raft entry.
            lab.etcdops(&["move-leader", "etcd-2", "--yes"]).expect_success();
        }
        lab.etcdctl(&["put", "key", "old"]);
        persist_writes(&lab, "etcd-1");
        lab.exec("etcd-1", "cp -a /var/lib/etcd/default /root/old");
        // After more than one entry, the forced start would already fail on its Raft index.
        lab.exec("etcd-1", "etcdctl put key new && systemctl stop etcd");
        if command == survivor {
            lab.kill("etcd-2");
        }
        before_each_start(
            &lab,
            "etcd-1",
            "cd /var/lib/etcd; [ ! -d /root/old ] || { rm -r default; mv /root/old default; }",
        );
        assert_breaks(&lab, command, "data");
        assert_eq!(lab.exec("etcd-1", "etcdctl get key --print-value-only").trim(), "old");
    }
}

#[test]
fn a_new_member_whose_quota_stops_all_writes_is_stopped() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.5.35"]);
    for number in 0..5 {
        lab.etcdctl(&["put", &format!("large/{number}"), &"x".repeat(100_000)]);
    }
    // Configuration management changes the quota after etcdops has written the settings.
    before_each_start(&lab, "etcd-4", "echo ETCD_QUOTA_BACKEND_BYTES=200000 >>/etc/default/etcd");
    let writer = Writer::start(&lab, "3.5.35", &HOSTS[..2]);
    assert_breaks(&lab, &["replace-member", "etcd-3", "--host", "etcd-4"], "availability");
    lab.etcdctl(&["put", "accepted", "again"]);
    assert_eq!(members(&lab).iter().map(|(_, votes, _)| *votes).collect::<Vec<_>>(), [true, true, true, false]);

    lab.exec("etcd-4", ": >/root/hook; sed -i /=200000/d /etc/default/etcd");
    ends(&lab, &["resume", "--yes", "--write-inventory"], 0);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-4"]);
    writer.end(&lab);
}

/// etcd 3.3 and 3.7 have different log formats.
#[test]
fn a_member_that_cannot_dial_a_peer_stops_a_rolling_restart() {
    for version in ["3.3.25", "3.7.3"] {
        let lab = Lab::up(&["--members", "3", "--etcd", version]);
        assert_restart_is_verified(&lab);
        lab.etcdops(&["move-leader", "etcd-1", "--yes"]).expect_success();
        // The rule matches only new connections of etcd's user, so a probe by root succeeds.
        let rule = "meta skuid etcd ip daddr 10.77.0.13 tcp dport 2380 tcp flags syn drop";
        let table = format!("nft 'table ip own {{ chain output {{ type filter hook output priority 0; {rule}; }}; }}'");
        lab.exec("etcd-2", &table);
        let before = pids(&lab);
        assert_breaks(&lab, &["restart", "etcd-1", "etcd-2", "etcd-3"], "quorum");
        let after = pids(&lab);
        assert_eq!([0, 1, 2].map(|at| before[at] == after[at]), [true, false, true]);
        let health = lab.etcdops(&["health", "-o", "json", "--timeout", "30s"]).stdout;
        assert!(health.contains("peer-link-down"), "{health}");
        ends(&lab, &["remove-member", "etcd-1", "--yes"], 3);

        lab.exec("etcd-2", "nft delete table ip own");
        ends(&lab, &["resume", "--yes"], 0);
        assert!(pids(&lab).iter().zip(&before).all(|(now, then)| now != then));
    }
}
