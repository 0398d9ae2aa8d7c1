//! A cluster with client certificates, as Kubernetes needs it: a failed member is replaced on a new machine, and the
//! backups that were made without etcdops are restored. A cluster without TLS is secured first.

mod api_servers;

use crate::lab::certs::enable_tls::{assert_tls_peers, issue_client, read_with};
use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, endpoint};
use crate::support::writer::Writer;
use crate::support::{cache, wait_until};

const VERSION: &str = "3.5.35";
const MEMBERS: [&str; 3] = ["etcd-2", "etcd-3", "etcd-4"];

#[test]
fn a_member_is_replaced_and_the_cluster_is_restored_and_upgraded() {
    let options = ["--spare", "1", "--etcd", VERSION, "--tls", "--client-cert-auth", "--inventory", "smallest"];
    let lab = Lab::up(&options);
    put_object(&lab, "first");

    replace_a_failed_member(&lab);
    restore_a_snapshot(&lab);
    restore_the_database_of_a_stopped_member(&lab);
    upgrade_by_one_minor_version(&lab);
}

#[test]
fn a_running_cluster_is_secured_and_can_still_be_repaired() {
    let lab = Lab::up(&["--etcd", VERSION, "--inventory", "smallest"]);
    put_object(&lab, "first");

    // Peers first. Clients then get a certificate, and only those with one keep their access.
    lab.etcdops(&["certs", "enable", "--write-inventory", "--yes"]).expect_success();
    assert_tls_peers(&lab);
    let pki = issue_client(&lab, &[]);
    lab.etcdops(&["certs", "enable", "--client-certs", "--yes"]).expect_success();

    let read_object = |files: &[&str]| read_with(&lab, "https://etcd-1:2379", &pki, files, "/registry/first");
    assert_eq!(read_object(&["ca.crt"]), None);
    assert_eq!(read_object(&["ca.crt", "client.crt", "client.key"]).as_deref(), Some("object"));

    lab.etcdops(&["certs", "renew", "--yes"]).expect_success();
    lab.etcdops(&["replace-member", "etcd-1", "--yes"]).expect_success();
    lab.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();
    assert_tls_peers(&lab);
    assert_eq!(read_object(&["ca.crt", "client.crt", "client.key"]).as_deref(), Some("object"));
}

fn put_object(lab: &Lab, name: &str) {
    let key = format!("/registry/{name}");
    wait_until("the write succeeds", || lab.etcdctl_at(&["etcd-2"], &["put", &key, "object"]).code == Some(0));
}

#[track_caller]
fn assert_objects(lab: &Lab, expected: &[&str]) {
    for host in MEMBERS {
        let keys = lab.etcdctl_at(&[host], &["get", "--prefix", "--keys-only", "/registry/"]).expect_success();
        let names: Vec<&str> = keys.lines().filter_map(|key| key.strip_prefix("/registry/")).collect();
        assert_eq!(names, expected, "{host}");
    }
}

fn replace_a_failed_member(lab: &Lab) {
    let writer = Writer::start(lab, VERSION, &MEMBERS[..2]);
    lab.kill("etcd-1");
    put_object(lab, "first");

    let command = ["replace-member", "etcd-1", "--host", "etcd-4", "--dead", "etcd-1", "--yes"];
    lab.etcdops(&command).assert_output(0, &[&endpoint(lab, "etcd-4")]);
    assert_healthy_with(lab, &MEMBERS);
    writer.end(lab);
}

fn restore_a_snapshot(lab: &Lab) {
    let snapshot = lab.bastion().home().join("snapshotdb").display().to_string();
    lab.etcdctl_at(&["etcd-2"], &["snapshot", "save", &snapshot]).expect_success();
    lab.etcdops(&["backups", "verify", &snapshot]).expect_success();
    put_object(lab, "lost");

    lab.etcdops(&["recover", "--from-backup", &snapshot, "--accept", "backup", "--yes"]).expect_success();
    assert_objects(lab, &["first"]);
}

fn restore_the_database_of_a_stopped_member(lab: &Lab) {
    put_object(lab, "second");
    for host in MEMBERS {
        lab.exec(host, "systemctl stop etcd");
    }
    lab.fetch("etcd-2", "/var/lib/etcd/default/member/snap/db");
    for host in MEMBERS {
        lab.exec(host, "rm -r /var/lib/etcd/default");
    }

    lab.etcdops(&["recover", "--from-backup", "./db", "--accept", "backup", "--yes"]).expect_success();
    assert_objects(lab, &["first", "second"]);
}

fn upgrade_by_one_minor_version(lab: &Lab) {
    let binaries = cache().join("etcd").display().to_string();
    lab.etcdops(&["upgrade", "--to", "3.6", "--binaries", &binaries, "--yes"]).expect_success();

    let status = lab.etcdctl_at(&MEMBERS, &["endpoint", "status"]).expect_success();
    assert_eq!(status.lines().filter(|line| line.contains(", 3.6.")).count(), 3, "{status}");
    lab.etcdops(&["health", "--try-write"]).expect_success();
    assert_objects(lab, &["first", "second"]);
}
