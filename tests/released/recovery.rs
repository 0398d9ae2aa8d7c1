//! The checks for releases whose fixtures include a recovery.

use std::fs;

use etcdops::engine::plan::types::Plan;
use etcdops::observe::record::LastKnown;
use serde_json::Value;

use super::{HOSTS, Release, add_to_inventory, fixture, lab_with_keys, left, text, unpack};
use crate::support::cli::Cli;
use crate::support::lab::Lab;

const STATE: &str = ".local/state/etcdops";

/// The hash of a plan is that of its serialized form, and a journal's confirmation is valid only for that hash.
pub(super) fn round_trip_plans_and_state(release: Release) {
    for name in ["keys.plan.json", "recover.plan.json", "replace.plan.json"] {
        let saved = text(&release.file(name));
        let plan: Plan = serde_json::from_str(&saved).unwrap();
        assert!(serde_json::to_string_pretty(&plan).unwrap() == saved, "{name}");
    }
    let state = tempfile::tempdir().unwrap();
    release.put_state(state.path());
    let stored = fs::read_to_string(state.path().join("clusters/lab.json")).unwrap();
    assert_eq!(serde_json::to_string_pretty(&LastKnown::parse(stored.as_bytes()).unwrap()).unwrap(), stored);
}

fn lab_with_state(release: Release) -> Lab {
    let lab = lab_with_keys();
    unpack(&release.file("state.tar.gz"), &lab.bastion().home().join(STATE));
    lab
}

/// Returns the lab, for further checks.
pub(super) fn use_backup_store(release: Release) -> Lab {
    let lab = lab_with_state(release);
    lab.etcdops(&["backups", "verify", "--all"]).expect_success();
    release.apply_and_undo_key_restores(&lab);
    lab
}

/// The command replaces the cluster with a new one that has the data of the backup.
fn assert_restores(lab: &Lab, command: &[&str]) {
    let members = || lab.etcdctl(&["member", "list"]);
    let before = members();
    lab.etcdops(command).expect_success();
    assert_ne!(members(), before);
    for host in HOSTS {
        let keys = lab.etcdctl(&["--endpoints", &format!("{host}:2379"), "get", "--prefix", ""]);
        assert_eq!(keys, "/app/a\none\nkept\nyes\n");
    }
    assert_eq!(left(lab), "");
}

pub(super) fn apply_recovery_plan(release: Release) {
    let plan = fixture(&release.file("recover.plan.json"));
    assert_restores(&lab_with_state(release), &["apply", plan.to_str().unwrap(), "--yes"]);
}

pub(super) fn resume_recovery(release: Release) {
    let lab = lab_with_state(release);
    let (home, archive) = (lab.bastion().home(), release.file("recovery.tar.gz"));
    add_to_inventory(&lab, text(&release.file("clients.yaml")).trim());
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
    let listed = lab.etcdops(&["runs", "list", "-o", "json"]).expect_success();
    assert!(listed.contains(&release.run()), "{listed}");

    let directory = home.join(STATE).join("runs").join(run);
    fs::create_dir(&directory).unwrap();
    fs::rename(journal, directory.join("journal.jsonl")).unwrap();
    assert_restores(&lab, &["resume", run, "--yes"]);
}

pub(super) fn assert_pin_keeps_backup(release: Release) {
    let cli = Cli::new();
    cli.write("etcdops.yaml", "clusters: {lab: {endpoints: ['http://127.0.0.1:1']}}\n");
    let state = cli.dir("state").join("etcdops");
    release.put_state(&state);

    let stored = text(&release.file("pin.json"));
    let pin: Value = serde_json::from_str(&stored).unwrap();
    let run = pin["run"].as_str().unwrap();
    let backup = pin["backups"][0].as_str().unwrap();
    std::fs::write(state.join(format!("backups/lab/.pin-{run}")), stored).unwrap();

    let _ = cli.run(["backups", "remove", backup, "--yes"]).code(3).stderr_contains(&[run]);
    assert!(state.join("backups/lab").join(backup).exists());
}
