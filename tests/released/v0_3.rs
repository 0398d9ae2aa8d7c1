//! The fixtures of release 0.3.0.

use std::fs;

use serde_json::Value;

use super::{HOSTS, Release, lab_with_keys, unpack};
use crate::support::cli::Cli;
use crate::support::s3::entries;

const RELEASE: Release = Release("0.3.0");

/// A bastion with the stored state, and the name of its history snapshot.
fn bastion() -> (Cli, String) {
    let cli = Cli::new();
    cli.write("etcdops.yaml", "clusters: {lab: {endpoints: ['http://127.0.0.1:1']}}\n");
    let state = cli.dir("state").join("etcdops");
    RELEASE.put_state(&state);
    let mut names = entries(&state.join("backups/lab")).into_iter();
    let name = names.find(|name| name.ends_with("-history")).unwrap();
    (cli, name)
}

#[test]
fn the_inventory_and_the_runbook_are_read_as_before() {
    RELEASE.assert_works_without_a_cluster(&Cli::new());
}

#[test]
fn a_history_snapshot_still_has_the_deleted_value() {
    let (cli, snapshot) = bastion();
    let _ = cli.run(["backups", "verify", "--all"]).code(0);
    let _ = cli.run(["backups", "get", "/app/a", "--from", &snapshot, "--revision", "4"]).code(0).stdout("one");
    let history = cli.run(["history", "--backup", &snapshot, "-o", "json"]).code(0).stdout;
    let history: Value = serde_json::from_str(&history).unwrap();
    let undo = history["changes"][0]["undo"].as_array().unwrap();
    assert!(undo.contains(&snapshot.into()), "{history}");
}

#[test]
fn on_hosts_an_unfinished_run_is_resumed_and_a_saved_plan_is_applied() {
    RELEASE.resume_and_apply(&lab_with_keys());
}

#[test]
fn on_hosts_key_lists_undo_records_and_remembered_services_are_used() {
    let lab = lab_with_keys();
    let state = lab.bastion().home().join(".local/state/etcdops");
    unpack(&RELEASE.file("state.tar.gz"), &state);
    let services = fs::read(state.join("clusters/lab.services")).unwrap();
    RELEASE.apply_and_undo_key_restores(&lab);

    // With all members stopped, only the record shows that the inventory names the wrong unit.
    for host in HOSTS {
        let copy = "systemctl cat etcd | grep -v ^Alias >/etc/systemd/system/other.service";
        lab.exec(host, &format!("systemctl disable --now etcd && {copy} && systemctl daemon-reload"));
    }
    let wrong = lab.bastion().home().join("wrong.yaml");
    let inventory = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    fs::write(&wrong, inventory.replace("unit: etcd", "unit: other")).unwrap();
    let plan = || lab.etcdops(&["--config", wrong.to_str().unwrap(), "recover", "--start", "--plan"]);
    fs::remove_file(state.join("clusters/lab.services")).unwrap();
    plan().expect_success();
    fs::write(state.join("clusters/lab.services"), services).unwrap();
    let refused = plan();
    assert!(refused.code == Some(3) && refused.stderr.contains("unit: etcd"), "{refused:#?}");
}
