//! The fixtures of release 0.2.0.

use serde_json::Value;

use super::{Release, add_freeze_commands, lab, unpack};
use crate::support::cli::Cli;
use crate::support::s3::{SECRET, Storage, credentials, entries};

const RELEASE: Release = Release("0.2.0");

/// A bastion with the private key, and an inventory with these further `backups` keys.
fn bastion(more: &str) -> Cli {
    let cli = Cli::new();
    unpack(&RELEASE.file("copies.tar.gz"), &cli.work());
    let backups = format!("{{encrypt: {{to: key.pub, identity: key}}{more}}}");
    cli.write(
        "etcdops.yaml",
        &format!("clusters: {{lab: {{endpoints: ['http://127.0.0.1:1'], backups: {backups}}}}}\n"),
    );
    cli
}

/// The names of the backups in the store, newest first.
fn backups(cli: &Cli) -> Vec<String> {
    let listed: Value = serde_json::from_str(&cli.run(["backups", "list", "-o", "json"]).code(0).stdout).unwrap();
    let backups = listed["backups"].as_array().unwrap().iter();
    backups.map(|backup| backup["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_inventory_and_the_runbook_are_read_as_before() {
    let cli = Cli::new();
    unpack(&RELEASE.file("copies.tar.gz"), &cli.work());
    RELEASE.assert_works_without_a_cluster(&cli);
}

#[test]
fn encrypted_backups_are_verified_and_read() {
    let cli = bastion("");
    RELEASE.put_state(&cli.dir("state").join("etcdops"));
    let names = backups(&cli);
    assert_eq!(names.len(), 3, "{names:?}");
    let _ = cli.run(["backups", "verify", "--all"]).code(0);
    for name in &names {
        assert_eq!(cli.run(["backups", "get", "kept", "--from", name]).code(0).stdout, "yes", "{name}");
    }
}

#[test]
fn off_site_copies_are_listed_restored_and_pruned() {
    let storage = Storage::start();
    let cli = bastion(&format!(", copies: {}", storage.place(", keep: {last: 1}")));
    credentials(&cli, SECRET);
    let copies = storage.copies("lab");
    unpack(&RELEASE.file("copies.tar.gz"), copies.parent().unwrap().parent().unwrap());
    let names = entries(&copies);
    assert_eq!(names.len(), 2);

    let listed = cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
    for name in &names {
        assert!(listed.contains(name), "{listed}");
        let _ = cli.run(["backups", "fetch", name]).code(0);
        assert_eq!(cli.run(["backups", "get", "kept", "--from", name]).code(0).stdout, "yes", "{name}");
    }

    let fetched = backups(&cli);
    let _ = cli.run(["backups", "sync", "--yes"]).code(0);
    assert_eq!(entries(&copies), fetched[..1], "only the newest copy stays");
    assert_eq!(backups(&cli), fetched);
}

#[test]
fn on_hosts_an_unfinished_run_is_resumed_and_a_saved_plan_is_applied() {
    let lab = lab();
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdctl(&["put", "later", "yes"]);
    add_freeze_commands(&lab);
    RELEASE.resume_and_apply(&lab);
}
