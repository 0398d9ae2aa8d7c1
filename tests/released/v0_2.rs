//! The fixtures of release 0.2.0.

use std::fs;

use serde_json::Value;

use super::transcript::{holds, program};
use super::{HOSTS, Release, fixture, lab, left, text, unpack};
use crate::support::cli::Cli;
use crate::support::lab::{Finished, Lab};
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
    for name in ["etcdops.yaml", "notice.yaml"] {
        cli.write(name, &text(&RELEASE.file(name)));
    }
    let root = cli.folder("work").parent().unwrap().display().to_string();
    holds(&fixture(&RELEASE.file("alone.txt")), |asked| {
        let mut ended = Finished::from(cli.program_at(&program()).args(&asked.words).output().unwrap());
        ended.stdout = ended.stdout.replace(&root, "$ROOT");
        ended
    });
}

#[test]
fn encrypted_backups_are_verified_and_read() {
    let cli = bastion("");
    RELEASE.put_state(&cli.folder("state").join("etcdops"));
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

/// Gives the lab's inventory the `freeze` commands that the fixtures were made with.
fn add_freeze_commands(lab: &Lab) {
    let freeze = "freeze: {on: touch /run/frozen, off: rm -f /run/frozen, check: test -e /run/frozen}";
    let inventory = lab.folder().join("etcdops.yaml").display().to_string();
    let edit = format!("s#^    hosts:#    {freeze}\\n&#");
    assert!(lab.bastion().command("sed", &["-i", &edit, &inventory]).status().unwrap().success());
}

#[test]
fn an_unfinished_run_is_resumed_and_a_saved_plan_is_applied() {
    let Some(lab) = lab() else { return };
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdctl(&["put", "later", "yes"]);
    add_freeze_commands(&lab);
    RELEASE.put_run(&lab, "maintenance");
    for host in HOSTS {
        lab.exec(host, "touch /run/read");
    }
    let started = || lab.exec("etcd-3", "systemctl show -P ActiveEnterTimestampMonotonic etcd");
    let before = started();
    lab.etcdops(&["resume", &RELEASE.run(), "--yes"]).good();
    assert_eq!(HOSTS.map(|host| lab.exec(host, "cat /etc/notice")), ["maintenance\n"; 3]);
    assert_ne!(started(), before, "the last step restarts etcd-3");
    assert_eq!(left(&lab), "");

    let member = || lab.etcdctl(&["member", "list"]).lines().find(|line| line.contains("etcd-3")).unwrap().to_owned();
    let before = member();
    fs::remove_dir_all(lab.bastion().home().join(".local/state/etcdops/runs")).unwrap();
    let plan = fixture(&RELEASE.file("replace.plan.json")).display().to_string();
    lab.etcdops(&["apply", &plan, "--yes"]).good();
    assert_ne!(member(), before, "etcd-3 has a new member ID");
    assert_eq!(lab.etcdctl(&["--endpoints", "etcd-3:2379", "get", "kept", "--print-value-only"]), "yes\n");
}
