//! An installer's unit has no settings of its own, so a blank host lacks even its data directory.

use super::bastions::{Bucket, NewBastion};
use super::runs_with;
use crate::support::lab::Lab;

const HOST: &str = "etcd-1";
const WIPE: &str = "systemctl stop etcd; rm -rf /etc/ssl/etcd /var/lib/etcd/* /var/lib/etcdops; : >/etc/etcd.env";

#[test]
fn a_blank_host_gets_its_data_directory_and_its_loopback_listener() {
    let lab = Lab::up(&["--members", "1", "--layout", "kubespray", "--inventory", "smallest"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let bucket = Bucket::set_up(&lab);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    let listeners = lab.exec(HOST, "sed -n 's/^ETCD_LISTEN_CLIENT_URLS=//p' /etc/etcd.env");
    assert!(listeners.contains("127.0.0.1"), "{listeners}");

    lab.exec(HOST, WIPE);
    let bastion = NewBastion::replace_old(&lab, &bucket);
    bastion.init_from_bucket();
    bastion.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();

    assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]).trim(), "yes");
    assert!(runs_with(&lab, HOST, "data-dir=/var/lib/etcd"));
    assert!(runs_with(&lab, HOST, &format!("listen-client-urls={}", listeners.trim())));
}
