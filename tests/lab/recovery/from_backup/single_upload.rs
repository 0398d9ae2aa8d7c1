//! Restores onto one host, from which the other members get the data when they join.

use serde_json::Value;

use super::{DATA, HOSTS, backed_up, destroyed, is_back};
use crate::support::lab::Lab;
use crate::support::runs::{kill_run, spawn_until_step, while_paused};
use crate::support::writer::Writer;

const ONCE: [&str; 5] = ["recover", "--from-backup", "--upload", "once", "--yes"];
const MB: u64 = 1_000_000;

#[track_caller]
fn assert_three_voters_have(lab: &Lab, key: &str) {
    let keys = lab.keys_of_voters(&HOSTS);
    assert!(keys.contains(key), "{keys:?}");
}

fn read_backup_size(lab: &Lab) -> u64 {
    let listed: Value =
        serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).expect_success()).unwrap();
    listed["backups"][0]["size"].as_u64().unwrap()
}

fn read_revision(lab: &Lab) -> u64 {
    let reply: Value = serde_json::from_str(&lab.etcdctl(&["get", "key7", "-w", "json"])).unwrap();
    reply["header"]["revision"].as_u64().unwrap()
}

#[test]
fn a_large_backup_crosses_a_slow_link_once() {
    let lab = Lab::up(&["--etcd", "3.6", "--tls"]);
    let fill = r#"for i in $(seq 60); do head -c 1000000 /dev/urandom | "$0" put "random-$i" >/dev/null || exit; done"#;
    let etcdctl = lab.dir().join("doors/etcdctl");
    assert!(lab.bastion().command("sh", &["-c", fill, etcdctl.to_str().unwrap()]).status().unwrap().success());
    let read_values = || lab.etcdctl(&["get", "--prefix", "random-", "--hex", "--command-timeout=1m"]);
    let before = read_values();
    backed_up(&lab);
    destroyed(&lab, &HOSTS);

    let restore = lab.etcdops_over_slow_link(&["recover", "--from-backup", "--yes"]);
    restore.finished.assert_output(0, &["Only etcd-1 has new writes", "--upload each"]);
    // The headers of the packets and the probes of the link come on top.
    let limit = read_backup_size(&lab) * 11 / 10 + 10 * MB;
    assert!((60 * MB..limit).contains(&restore.sent), "{} of {limit}", restore.sent);
    let uploads = HOSTS.map(|host| restore.trace.contains(&format!("host {host} upload /")));
    assert_eq!(uploads, [true, false, false], "{}", restore.trace);

    is_back(&lab);
    assert_three_voters_have(&lab, "key7");
    assert!(read_values() == before);
}

#[test]
fn clients_write_to_the_first_member_and_lose_nothing_in_the_joins() {
    let lab = Lab::up(&["--etcd", "3.5.35"]);
    backed_up(&lab);
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd");
    }

    let arguments = [&ONCE[..], &["--bump-revision"]].concat();
    let run = spawn_until_step(lab.bastion(), &arguments, "joined/aside");
    let mut writer = None;
    while_paused(&run, || {
        for host in ["etcd-2", "etcd-3"] {
            let state = lab.exec(host, &format!("systemctl start etcd; pgrep -x etcd; ls {DATA}/member; true"));
            assert_eq!(state, "", "{host} neither starts nor has its old data in place");
        }
        writer = Some(Writer::start(&lab, "3.5.35", &HOSTS));
    });
    kill_run(run);

    lab.etcdops(&["resume", "--yes"]).expect_success();
    writer.unwrap().end(&lab);
    is_back(&lab);
    assert_three_voters_have(&lab, "key7");
    assert!(read_revision(&lab) > 1_000_000_000);
}

#[test]
fn a_full_recovery_finishes_the_joins_of_a_killed_restore() {
    let lab = Lab::up(&[]);
    backed_up(&lab);
    destroyed(&lab, &HOSTS);
    kill_run(spawn_until_step(lab.bastion(), &ONCE, "joined/write"));
    lab.etcdctl_at(&["etcd-1"], &["put", "meanwhile", "kept"]).expect_success();

    lab.etcdops(&["recover", "--full", "--yes"]).expect_success();
    is_back(&lab);
    assert_three_voters_have(&lab, "meanwhile");
}

/// A restored member has no log, so it must send a Raft snapshot, whichever tool has built its data directory.
#[test]
fn members_of_each_release_join_a_restored_one() {
    for (version, has_tools) in [("3.3", true), ("3.4", false), ("3.7", false)] {
        let lab = Lab::up(&["--etcd", version]);
        backed_up(&lab);
        destroyed(&lab, &HOSTS);
        if !has_tools {
            lab.exec("etcd-1", "rm -f $(command -v etcdutl) $(command -v etcdctl)");
        }

        lab.etcdops(&ONCE).assert_output(0, &["Added etcd-2, etcd-3"]);
        is_back(&lab);
        assert_three_voters_have(&lab, "key7");
    }
}

#[test]
fn restore_from_a_data_directory_honors_upload_once() {
    let lab = Lab::up(&["--tls", "--auth"]);
    lab.etcdctl(&["put", "only", "on the hosts"]);
    destroyed(&lab, &HOSTS[..2]);
    lab.exec("etcd-3", "systemctl stop etcd");

    let restore = lab.etcdops(&["recover", "--from-copy", "etcd-3", "--upload", "once", "--yes"]);
    restore.assert_output(0, &["Only etcd-1 has new writes", "Added etcd-2, etcd-3"]);
    assert_three_voters_have(&lab, "only");
}
