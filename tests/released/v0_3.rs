//! The fixtures of release 0.3.0.

use std::fs;
use std::path::Path;

use etcdops::engine::runbook::Catalogue;
use etcdops::engine::runbook::embedded::{EMBEDDED, PARTS};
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
    RELEASE.restore_keys_and_compare_responses(&lab);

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

#[test]
fn no_copy_of_a_built_in_runbook_makes_another_runbook_invalid() {
    let copies = tempfile::tempdir().unwrap();
    unpack(&RELEASE.file("runbooks.tar.gz"), copies.path());
    let assert_valid = |directory: &Path| {
        let catalogue = Catalogue::open(directory).unwrap();
        for entry in catalogue.entries() {
            assert_eq!(catalogue.first_error(entry), None, "{} with {:?}", entry.name, entries(directory));
        }
    };
    assert_valid(copies.path());
    let is_included = |file: &String| {
        let include = format!("include: {}", file.trim_end_matches(".yaml"));
        EMBEDDED.iter().chain(PARTS).any(|(_, text)| text.contains(&include))
    };
    for name in entries(copies.path()).into_iter().filter(is_included) {
        let alone = tempfile::tempdir().unwrap();
        fs::copy(copies.path().join(&name), alone.path().join(&name)).unwrap();
        assert_valid(alone.path());
    }
}

#[test]
fn on_hosts_a_cluster_is_repaired_despite_copies_of_all_built_in_runbooks() {
    let lab = lab_with_keys();
    let directory = lab.bastion().home().join(".config/etcdops/runbooks");
    unpack(&RELEASE.file("runbooks.tar.gz"), &directory);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    fs::write(directory.join("backup.yaml"), "title: Nightly backup\nsteps: [{id: take, do: {backup.take: {}}}]")
        .unwrap();
    let warnings = |words: &[&str]| {
        let plan: Value =
            serde_json::from_str(&lab.etcdops(&[words, &["--plan", "-o", "json"]].concat()).expect_success()).unwrap();
        plan["summary"]["warnings"].to_string()
    };
    let named = warnings(&["replace-member", "etcd-3"]);
    assert!(named.contains("join-member.yaml overrides") && named.contains("`backup` is used instead of"), "{named}");
    assert!(!named.contains("defrag.yaml"), "{named}");

    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd && rm -r /var/lib/etcd/*");
    }
    assert!(warnings(&["recover", "--from-backup"]).contains("recover-from-backup.yaml"));
    assert!(warnings(&["recover", "--from-survivor", "etcd-1"]).contains("recover-from-survivor.yaml"));
    lab.etcdops(&["recover", "--full", "--yes"]).expect_success();
    assert_eq!(lab.etcdctl(&["--endpoints", "etcd-3:2379", "get", "kept", "--print-value-only"]), "yes\n");
}
