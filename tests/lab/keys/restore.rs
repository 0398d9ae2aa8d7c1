//! Keys of a backup on real hosts: put back into a running cluster, and into one of another version.

use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::etcd::keys_memory::{Size, write_database};
use crate::support::lab::Lab;
use crate::support::runs::run_with_answers;
use crate::support::wait_until;
use crate::support::writer::Writer;

const MANY: Size = Size { count: 12_000, value: 400, digits: 10 };

fn count(lab: &Lab, prefix: &str) -> u64 {
    let words = ["get", prefix, "--prefix", "--keys-only", "--limit=1", "--write-out=json"];
    let found: Value = serde_json::from_str(&lab.try_etcdctl(&words).stdout).unwrap_or_default();
    found["count"].as_u64().unwrap_or_default()
}

fn quiet(mut command: Command) -> Child {
    command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

#[test]
fn restore_keys_resumes_after_a_power_cut_and_a_kill_on_3_4() {
    put_back("3.4.23");
}

#[test]
fn restore_keys_resumes_after_a_power_cut_and_a_kill_on_3_6() {
    put_back("3.6.16");
}

/// Clients keep writing meanwhile.
fn put_back(version: &str) {
    let lab = Lab::up(&["--members", "3", "--etcd", version]);
    let file = lab.bastion().home().join("many.db");
    write_database(&file, MANY);
    let added = lab.etcdops(&["backups", "add", &file.to_string_lossy()]);
    assert_eq!(added.code, Some(0), "{added:#?}");
    let writer = Writer::start(&lab, version, &["etcd-1", "etcd-2", "etcd-3"]);
    run_with_answers(lab.bastion(), "restore-keys --prefix /registry/ --from many", &[("p: full plan", "")], 4);
    assert_eq!(count(&lab, "/registry/"), 0);
    let words = ["restore-keys", "--prefix", "/registry/", "--from", "many", "--yes"];
    let mut run = quiet(lab.bastion().etcdops_command(&words));
    wait_until("the first keys are there", || count(&lab, "/registry/") > 0);
    lab.kill("etcd-1");
    let then = count(&lab, "/registry/");
    assert!(then < MANY.count, "the host was lost too late");
    wait_until("more keys come", || count(&lab, "/registry/") > then);
    run.kill().unwrap();
    run.wait().unwrap();
    let written = count(&lab, "/registry/");
    lab.start("etcd-1");
    let resumed = lab.etcdops(&["resume", "--yes"]);
    assert_eq!(resumed.code, Some(0), "after {written} keys: {resumed:#?}");
    assert_eq!(count(&lab, "/registry/"), MANY.count);
    let (acknowledged, _) = writer.end(&lab);
    assert!(acknowledged > 0);
}

/// Data of 3.7 keeps 3.6 from starting; etcd itself has no way back for a backup.
#[test]
fn logical_restore_loads_a_3_7_backup_into_3_6() {
    into_older("3.7.3", "3.6.16");
}

#[test]
fn logical_restore_loads_a_3_5_backup_into_3_4() {
    into_older("3.5.35", "3.4.23");
}

fn into_older(version: &str, older: &str) {
    let lab = Lab::up(&["--members", "3", "--etcd", version]);
    for number in 0..20 {
        lab.etcdctl(&["put", &format!("key/{number}"), "value"]);
    }
    let taken = lab.etcdops(&["backup", "--yes"]);
    assert_eq!(taken.code, Some(0), "{taken:#?}");
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop --no-block etcd");
    }
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd");
        lab.use_version(host, older);
    }
    if version.starts_with("3.7") {
        let refused = lab.etcdops(&["recover", "--from-backup", "--plan"]);
        assert_eq!(refused.code, Some(3), "{refused:#?}");
        assert!(refused.stderr.contains("--logical"), "{refused:#?}");
    }
    run_with_answers(lab.bastion(), "recover --from-backup --logical", &[("p: full plan", "")], 4);
    let words = ["recover", "--from-backup", "--logical", "--yes"];
    let mut run = quiet(lab.bastion().etcdops_command(&words));
    wait_until("the new data is made on a host", || {
        let found = lab.try_exec("etcd-1", "ls -d /var/lib/etcd/*etcdops*");
        found.code == Some(0) && !found.stdout.is_empty()
    });
    lab.kill("etcd-3");
    run.kill().unwrap();
    run.wait().unwrap();
    lab.start("etcd-3");
    let resumed = lab.etcdops(&["resume", "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    assert_eq!(count(&lab, "key/"), 20);
    assert!(lab.etcdctl(&["endpoint", "status"]).contains(older));
}
