//! `init HOST` while etcd is down, followed by a recovery with the inventory that it has written.

#![expect(clippy::disallowed_methods, reason = "tests delete files of their own")]

use std::fs;

use crate::support::lab::Lab;
use crate::support::runs::run_with_answers;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const WIPE: &str = "rm -r /var/lib/etcd/default/member";

/// Runs `init` on a machine without an inventory, and returns the inventory.
#[track_caller]
fn init(lab: &Lab, host: &str, code: i32, parts: &[&str]) -> String {
    let directory = lab.bastion().home().join(".config/etcdops");
    let _missing = fs::remove_dir_all(&directory);
    let _missing = fs::remove_dir_all(lab.bastion().home().join(".local/state/etcdops"));

    let ssh_config = lab.dir().join("ssh/config").display().to_string();
    lab.etcdops_without_inventory(&["init", host, "--ssh-config", &ssh_config, "--yes"]).assert_output(code, parts);
    fs::read_to_string(directory.join("etcdops.yaml")).unwrap_or_default()
}

#[track_caller]
fn assert_lists_all_members(inventory: &str) {
    assert!(HOSTS.iter().all(|host| inventory.contains(&format!("https://{host}:2379"))), "{inventory}");
}

#[test]
fn init_and_recover_work_with_every_member_stopped() {
    let lab = Lab::up(&["--members", "2", "--spare", "1", "--etcd", "3.5", "--tls", "--client-cert-auth"]);
    // The `initial-cluster` of the first two members lacks the third.
    lab.etcdops(&["add-member", "etcd-3", "--yes"]).expect_success();
    lab.etcdctl(&["put", "kept", "yes"]);
    for host in HOSTS {
        lab.shadow_tool(host, "puppet", "#!/bin/sh");
    }

    lab.exec("etcd-1", "systemctl stop etcd");
    let inventory = init(&lab, "etcd-1", 10, &["Found Puppet on"]);
    assert_lists_all_members(&inventory);
    assert!(inventory.contains("# freeze: {on: \"puppet agent") && !inventory.contains("untested"), "{inventory}");

    // Without a quorum, a starting etcd accepts connections and never responds.
    lab.exec("etcd-2", "systemctl stop etcd");
    lab.exec("etcd-3", "systemctl stop etcd");
    lab.exec("etcd-2", "systemctl start --no-block etcd");
    let inventory = init(&lab, "etcd-2", 11, &["The members come from the data directory on", "untested"]);
    assert_lists_all_members(&inventory);
    assert!(!inventory.contains("api:"), "{inventory}");

    lab.exec("etcd-2", "systemctl stop etcd");
    lab.exec("etcd-1", WIPE);
    lab.cut("etcd-2", &["--from", "bastion", "--port", "2379"]);
    let inventory = init(&lab, "etcd-1", 11, &["No member list could be read on etcd-1"]);
    assert_lists_all_members(&inventory);
    assert_eq!(inventory.matches("api: ssh").count(), 1, "{inventory}");

    lab.etcdops_without_inventory(&["recover", "--full", "--yes"]).expect_success();
    lab.heal("etcd-2");
    assert!(lab.keys_of_voters(&HOSTS).contains("kept"));
}

#[test]
fn init_falls_back_to_the_settings_if_all_data_is_lost() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.4"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let backup = lab.bastion().home().join("saved.db").display().to_string();
    lab.etcdctl_at(&["etcd-1"], &["snapshot", "save", &backup]).expect_success();
    for host in HOSTS {
        lab.exec(host, &format!("systemctl stop etcd; {WIPE}"));
    }

    assert_eq!(init(&lab, "etcd-4", 3, &["name another member"]), "");
    init(&lab, "etcd-1", 11, &["initial-cluster on etcd-1", "may be outdated"]);

    lab.etcdops_without_inventory(&["recover", "--from-backup", &backup, "--yes"]).expect_success();
    assert!(lab.keys_of_voters(&HOSTS).contains("kept"));
}

#[test]
fn defaults_that_cannot_be_tested_are_kept() {
    let lab = Lab::up(&["--members", "1", "--tls", "--client-cert-auth"]);
    lab.exec("etcd-1", "systemctl stop etcd");
    let dir = lab.dir().display();
    let defaults = format!(
        "defaults:\n  ssh: {{config: {dir}/ssh/config}}\n  \
         tls: {{ca: {dir}/pki/ca.crt, cert: {dir}/pki/client.crt, key: {dir}/pki/client.key}}\n\
         clusters:\n  other: {{endpoints: ['https://etcd-1:1']}}\n"
    );
    let file = lab.bastion().home().join("all.yaml");
    fs::write(&file, &defaults).unwrap();

    let answers = [("(Enter: none)", ""), ("[y/N]", "y")];
    run_with_answers(lab.bastion(), "--config all.yaml --cluster new init etcd-1", &answers, 11);

    let entry = fs::read_to_string(&file).unwrap().replace(&defaults, "");
    assert!(entry.contains("https://etcd-1:2379") && !entry.contains("tls:"), "{entry}");
}
