//! The checks that use the built-in runbooks of a release as overrides.

use std::fs;
use std::path::Path;

use etcdops::engine::runbook::Catalogue;
use etcdops::engine::runbook::embedded::{EMBEDDED, PARTS};
use serde_json::Value;

use super::{Release, unpack};
use crate::support::lab::Lab;
use crate::support::s3::entries;

/// Every runbook is valid with all overrides together, and with each included override alone.
pub(super) fn assert_runbooks_stay_valid(release: Release) {
    let copies = tempfile::tempdir().unwrap();
    unpack(&release.file("runbooks.tar.gz"), copies.path());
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

/// Deletes the data of two members, and recovers the cluster with the overrides in place.
pub(super) fn repair_cluster(release: Release, lab: &Lab) {
    let directory = lab.bastion().home().join(".config/etcdops/runbooks");
    unpack(&release.file("runbooks.tar.gz"), &directory);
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
