//! The fixtures of release 0.4.0.

use std::fs;

use etcdops::engine::plan::types::Plan;
use etcdops::observe::record::LastKnown;
use serde_json::Value;

use super::{HOSTS, Release, add_to_inventory, fixture, lab_with_keys, left, text, unpack};
use crate::support::cli::Cli;
use crate::support::lab::Lab;

const RELEASE: Release = Release("0.4.0");
const STATE: &str = ".local/state/etcdops";

#[test]
fn the_inventory_and_the_runbook_are_read_as_before() {
    RELEASE.assert_works_without_a_cluster(&Cli::new());
}

/// The hash of a plan is that of its serialized form, and a journal's confirmation is valid only for that hash.
#[test]
fn saved_plans_and_the_last_known_state_are_written_as_they_were_read() {
    for name in ["keys.plan.json", "recover.plan.json", "replace.plan.json"] {
        let saved = text(&RELEASE.file(name));
        let plan: Plan = serde_json::from_str(&saved).unwrap();
        assert!(serde_json::to_string_pretty(&plan).unwrap() == saved, "{name}");
    }
    let state = tempfile::tempdir().unwrap();
    RELEASE.put_state(state.path());
    let stored = fs::read_to_string(state.path().join("clusters/lab.json")).unwrap();
    assert_eq!(serde_json::to_string_pretty(&LastKnown::parse(stored.as_bytes()).unwrap()).unwrap(), stored);
}

#[test]
fn on_hosts_an_unfinished_run_is_resumed_and_a_saved_plan_is_applied() {
    RELEASE.resume_and_apply(&lab_with_keys());
}

fn lab_with_state() -> Lab {
    let lab = lab_with_keys();
    unpack(&RELEASE.file("state.tar.gz"), &lab.bastion().home().join(STATE));
    lab
}

#[test]
fn on_hosts_backups_key_lists_and_undo_records_are_used() {
    let lab = lab_with_state();
    lab.etcdops(&["backups", "verify", "--all"]).good();
    RELEASE.restore_keys_and_compare_responses(&lab);
}

/// The command replaces the cluster with a new one that has the data of the backup.
fn assert_restores(lab: &Lab, command: &[&str]) {
    let members = || lab.etcdctl(&["member", "list"]);
    let before = members();
    lab.etcdops(command).good();
    assert_ne!(members(), before);
    for host in HOSTS {
        let keys = lab.etcdctl(&["--endpoints", &format!("{host}:2379"), "get", "--prefix", ""]);
        assert_eq!(keys, "/app/a\none\nkept\nyes\n");
    }
    assert_eq!(left(lab), "");
}

#[test]
fn on_hosts_a_saved_plan_of_a_recovery_is_applied() {
    let plan = fixture(&RELEASE.file("recover.plan.json"));
    assert_restores(&lab_with_state(), &["apply", plan.to_str().unwrap(), "--yes"]);
}

#[test]
fn on_hosts_run_summaries_are_listed_and_a_killed_recovery_is_resumed() {
    let lab = lab_with_state();
    let (home, archive) = (lab.bastion().home(), RELEASE.file("recovery.tar.gz"));
    add_to_inventory(&lab, text(&RELEASE.file("clients.yaml")).trim());
    fs::write(home.join("stopped"), "").unwrap();
    unpack(&archive, &home.join("recovery"));
    let journal = home.join("recovery/journal.jsonl");
    let first: Value = serde_json::from_str(fs::read_to_string(&journal).unwrap().lines().next().unwrap()).unwrap();
    let run = first["kind"]["created"]["plan"]["run"].as_str().unwrap();
    for host in HOSTS {
        lab.put(&fixture(&archive), host, "/run/hosts.tar.gz", "600");
        lab.exec(host, &format!("tar -C /var/lib --strip-components=2 -xzf /run/hosts.tar.gz ./{host}"));
        lab.exec(host, "chown -R etcd: /var/lib/etcd && touch /run/frozen");
        lab.put(&journal, host, &format!("/var/lib/etcdops/{run}/journal"), "600");
    }
    // Of this finished run, only the summaries on the hosts are left.
    let listed = lab.etcdops(&["runs", "list", "-o", "json"]).good();
    assert!(listed.contains(&RELEASE.run()), "{listed}");

    let directory = home.join(STATE).join("runs").join(run);
    fs::create_dir(&directory).unwrap();
    fs::rename(journal, directory.join("journal.jsonl")).unwrap();
    assert_restores(&lab, &["resume", run, "--yes"]);
}
