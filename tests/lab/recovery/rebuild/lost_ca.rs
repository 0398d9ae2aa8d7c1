//! The backup has no host files, the CA key is lost, and the cluster moves to another machine.

use std::fs;

use super::bastions::{copy_credentials_home, edit_inventory};
use super::{CA_FILE, Client, QUOTA, SHARED_NAME, read_host_state, run_on, runs_with};
use crate::lab::membership::fresh_host::{PackageState, reinstall};
use crate::support::lab::Lab;

const OLD: &str = "etcd-1";
const NEW: &str = "etcd-2";

#[test]
fn a_new_ca_replaces_the_lost_one_only_on_request() {
    let lab = Lab::up(&["--members", "1", "--spare", "1", "--tls", "--client-cert-auth"]);
    copy_credentials_home(&lab);
    lab.etcdops(&["settings", "set", QUOTA, "--yes"]).expect_success();
    lab.etcdops(&["certs", "enable", "--name", SHARED_NAME, "--yes"]).expect_success();
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();

    lab.kill(OLD);
    reinstall(&lab, NEW, PackageState::Stopped);
    fs::remove_file(lab.bastion().home().join("pki/ca.key")).unwrap();
    edit_inventory(&lab, |text| {
        text.lines().filter(|line| !line.contains(OLD)).map(|line| format!("{line}\n")).collect()
    });

    let recover = ["recover", "--from-backup", "--dead", OLD, "--yes"];
    let before = (read_host_state(&lab, NEW), list_local_pki(&lab));
    lab.etcdops(&recover).assert_output(3, &["--new-ca"]);
    assert_eq!((read_host_state(&lab, NEW), list_local_pki(&lab)), before);

    lab.etcdops(&[&recover[..], &["--new-ca"]].concat()).expect_success();

    assert!(runs_with(&lab, NEW, QUOTA));
    for name in ["ca.crt", "client.crt", "client.key"] {
        assert_kept_under_another_name(&lab, name);
    }

    lab.etcdops(&["certs", "issue", "app"]).expect_success();
    lab.fetch(NEW, CA_FILE);
    let issued = Client { ca: "ca.crt".to_owned(), stem: "app".to_owned() };
    issued.connect(lab.bastion(), NEW, SHARED_NAME).expect_success();
    assert_eq!(read_with(&lab, &issued), "yes\n");

    // This client trusts the new CA, so it is etcd that refuses.
    let outdated = Client { ca: issued.ca, ..Client::original(&lab) };
    assert_ne!(outdated.connect(lab.bastion(), NEW, SHARED_NAME).code, Some(0));
}

fn list_local_pki(lab: &Lab) -> String {
    run_on(lab.bastion(), "sh", &["-c", "find pki .config -type f -exec cksum {} + | sort"]).expect_success()
}

#[track_caller]
fn assert_kept_under_another_name(lab: &Lab, name: &str) {
    let original = lab.dir().join("pki").join(name).display().to_string();
    let search = [".", "-type", "f", "-exec", "cmp", "-s", &original, "{}", ";", "-print"];
    let copies = run_on(lab.bastion(), "find", &search).expect_success();

    assert!(copies.lines().any(|path| path != format!("./pki/{name}")), "{name} is only at: {copies}");
}

fn read_with(lab: &Lab, client: &Client) -> String {
    let home = lab.bastion().home().display();
    let ca = format!("--cacert={home}/{}", client.ca);
    let certificate = format!("--cert={home}/{}.crt", client.stem);
    let key = format!("--key={home}/{}.key", client.stem);
    lab.etcdctl_at(&[NEW], &[&ca, &certificate, &key, "get", "kept", "--print-value-only"]).expect_success()
}
