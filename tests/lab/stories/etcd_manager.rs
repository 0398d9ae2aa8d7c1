//! The life cycle that etcd-manager automates, with TLS, on hosts that have only the etcd package.

#![expect(clippy::disallowed_methods, reason = "tests write files of their own")]

use std::fs;

use crate::lab::membership::fresh_host::{PackageState, reinstall};
use crate::lab::repair::timer::crash;
use crate::lab::upgrade::rolling::programs;
use crate::support::lab::Lab;
use crate::support::membership::wait_until_serving;
use crate::support::runs::run_id;
use crate::support::writer::Writer;

const VERSION: &str = "3.5.35";
const FIRST: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const RESTORED: [&str; 3] = ["etcd-1", "etcd-3", "etcd-4"];

#[test]
fn a_cluster_is_created_resized_repaired_restored_and_upgraded() {
    let lab = Lab::up(&["--members", "1", "--spare", "3", "--etcd", VERSION, "--tls", "--no-start"]);
    create_one_member(&lab);

    let writer = Writer::start(&lab, VERSION, &["etcd-1"]);
    lab.etcdops(&["converge", "--members", "3", "--yes"]).expect_success();
    lab.etcdops(&["resume", &run_id(lab.bastion()), "--write-inventory"]).expect_success();
    replace_a_reinstalled_member(&lab);
    run_the_control_loop(&lab);
    renew_with_the_created_ca(&lab);
    writer.end(&lab);
    assert!(lab.keys_of_voters(&FIRST).contains("hello"));

    restore_onto_a_spare(&lab);

    let upgrade = ["converge", "--members", "3", "--to", "3.6", "--binaries", &programs(), "--yes", "--timeout", "30s"];
    lab.etcdops(&upgrade).expect_success();
    let status = lab.etcdctl_at(&RESTORED, &["endpoint", "status"]).expect_success();
    assert_eq!(status.matches(", 3.6.").count(), 3, "{status}");
    assert!(lab.keys_of_voters(&RESTORED).contains("hello"));
}

fn run_on_bastion(lab: &Lab, script: &str) {
    let status = lab.bastion().command("sh", &["-c", script]).status().unwrap();
    assert!(status.success(), "{script}");
}

fn edit_inventory(lab: &Lab, old: &str, new: &str) {
    let path = lab.dir().join("etcdops.yaml");
    let text = fs::read_to_string(&path).unwrap();
    assert!(text.contains(old), "{text}");
    fs::write(path, text.replacen(old, new, 1)).unwrap();
}

fn create_one_member(lab: &Lab) {
    run_on_bastion(lab, &format!("rm {}/pki/*", lab.dir().display()));
    reinstall(lab, "etcd-3", PackageState::Stopped);
    for host in ["etcd-1", "etcd-2", "etcd-4"] {
        reinstall(lab, host, PackageState::Running);
    }
    // The guide asks only for the peer URL of a new host.
    edit_inventory(lab, ", client_url: \"https://etcd-3:2379\"", "");

    lab.etcdops(&["create-cluster", "etcd-1", "--tls", "--yes"]).expect_success();
    lab.etcdctl(&["put", "hello", "world"]);
}

fn replace_a_reinstalled_member(lab: &Lab) {
    reinstall(lab, "etcd-3", PackageState::Running);
    wait_until_serving(lab);
    refuse_to_overwrite_a_certificate(lab);
    lab.etcdops(&["replace-member", "etcd-3", "--yes"]).expect_success();

    let key =
        lab.exec("etcd-3", "stat -c '%U %a' /etc/etcd/pki/server.key; grep -rl 'PRIVATE KEY' /var/lib/etcdops; true");
    assert_eq!(key, "etcd 600\n");
    lab.exec("etcd-3", "grep '^ETCD_CLIENT_CERT_AUTH=.*true' /etc/default/etcd");
}

/// The host has a self-signed certificate at the path that the members use.
fn refuse_to_overwrite_a_certificate(lab: &Lab) {
    let create = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=other -keyout server.key -out server.crt";
    lab.exec("etcd-3", &format!("mkdir -p /etc/etcd/pki && cd /etc/etcd/pki && {create}"));
    let hash_files = || lab.exec("etcd-3", "sha256sum /etc/etcd/pki/*");
    let before = hash_files();

    lab.etcdops(&["replace-member", "etcd-3", "--yes"]).assert_output(3, &["server.crt", "overwrites no certificate"]);
    assert_eq!(hash_files(), before);
    assert_eq!(lab.etcdctl_at(&["etcd-1"], &["member", "list"]).expect_success().lines().count(), 3);

    lab.exec("etcd-3", "rm -r /etc/etcd");
}

/// A pass replaces a member whose database is corrupt, and does not undo a stop.
fn run_the_control_loop(lab: &Lab) {
    let run_pass = |after| lab.etcdops(&["converge", "--repair", "--after", after, "--yes"]);
    assert_eq!(run_pass("0s").expect_success(), "");

    crash(lab, "etcd-2");
    lab.exec("etcd-2", "dd if=/dev/zero of=/var/lib/etcd/default/member/snap/db bs=4096 count=4 conv=notrunc");
    run_pass("30m").assert_output(10, &["has crashed"]);
    run_pass("0s").assert_output(0, &["Replaced etcd-2"]);
    assert!(lab.newest_backup().ends_with("before-repair-etcd-2"));

    lab.etcdops(&["stop", "etcd-3", "--yes"]).expect_success();
    run_pass("0s").assert_output(10, &["left alone"]);
    lab.exec("etcd-3", "! systemctl is-active etcd");
    lab.etcdops(&["start", "etcd-3", "--yes"]).expect_success();
}

fn renew_with_the_created_ca(lab: &Lab) {
    let read_certificate = || lab.exec("etcd-2", "cat /etc/etcd/pki/server.crt");
    let before = read_certificate();
    lab.etcdops(&["certs", "renew", "etcd-2", "--yes"]).expect_success();
    assert_ne!(read_certificate(), before);
}

/// All members lose their data, and etcd-2 is gone.
fn restore_onto_a_spare(lab: &Lab) {
    lab.etcdops(&["backup"]).expect_success();
    let (backup, keys) = (lab.newest_backup(), lab.keys_of_voters(&FIRST));
    lab.etcdctl(&["put", "after-backup", "lost"]);
    for host in FIRST {
        lab.exec(host, "systemctl kill --signal=KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/default");
    }
    lab.kill("etcd-2");

    let pki = lab.dir().join("pki").display().to_string();
    run_on_bastion(lab, &format!("mv ~/.config/etcdops/ca-keys/lab.key {pki}/elsewhere.key"));
    let restore = ["recover", "--from-backup", &backup, "--dead", "etcd-2", "--host-map", "etcd-2=etcd-4", "--yes"];
    let needed = ["tls.ca_key", "/etc/etcd/pki/server.crt: a server and client certificate for etcd-4", "server.key"];
    lab.etcdops(&[&restore[..], &["-v"]].concat()).assert_output(3, &needed);
    lab.exec("etcd-4", "test ! -e /etc/etcd && test ! -s /etc/default/etcd && systemctl is-active etcd");

    edit_inventory(lab, "tls: {", "tls: {ca_key: pki/elsewhere.key, ");
    lab.etcdops(&[&restore[..], &["--write-inventory"]].concat()).expect_success();
    let restored = lab.keys_of_voters(&RESTORED);
    // The workload's lease may have expired.
    assert!(keys.iter().all(|key| restored.contains(key) || key == "leased") && !restored.contains("after-backup"));
    assert_eq!(lab.etcdctl_at(&["etcd-4"], &["get", "--print-value-only", "hello"]).expect_success(), "world\n");
}
