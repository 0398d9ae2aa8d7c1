//! Hosts that have only the etcd package become members.

use crate::support::lab::Lab;
use crate::support::wait_until;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PackageState {
    Stopped,
    /// Debian's package starts a cluster of one on loopback.
    Running,
}

pub(super) fn reinstall(lab: &Lab, host: &str, state: PackageState) {
    lab.exec(host, "systemctl stop etcd; rm -rf /etc/etcd /var/lib/etcd/* /var/lib/etcdops; : >/etc/default/etcd");
    if state == PackageState::Running {
        lab.exec(host, "systemctl enable --now etcd");
    }
}

#[test]
fn peer_auto_tls_and_client_certificates_reach_a_spare_in_a_recovery() {
    let lab = Lab::up(&["--members", "2", "--spare", "1", "--etcd", "3.6", "--tls", "--config", "file", "--no-start"]);
    for host in ["etcd-1", "etcd-2"] {
        let peer_section = "sed -i '/^peer-transport-security:/,$d' /etc/etcd/etcd.yml";
        let auto_tls = "printf 'peer-transport-security:\\n  auto-tls: true\\n' >>/etc/etcd/etcd.yml";
        lab.exec(host, &format!("{peer_section}; {auto_tls}; systemctl enable --now --no-block etcd"));
    }
    wait_until("the cluster accepts a write", || lab.try_etcdctl(&["put", "kept", "yes"]).code == Some(0));
    reinstall(&lab, "etcd-3", PackageState::Running);

    // An etcd with client data is never stopped.
    lab.exec("etcd-3", "etcdctl put foreign data");
    lab.etcdops(&["add-member", "etcd-3", "--yes"]).assert_output(3, &[]);
    lab.exec("etcd-3", "test ! -e /etc/etcd && etcdctl get foreign | grep data");
    reinstall(&lab, "etcd-3", PackageState::Running);

    lab.kill("etcd-2");
    lab.etcdops(&["recover", "--full", "--dead", "etcd-2", "--yes"]).expect_success();
    assert!(lab.keys_of_voters(&["etcd-1", "etcd-3"]).contains("kept"));
    let settings = lab.exec("etcd-3", "cat /etc/default/etcd");
    assert!(settings.contains("ETCD_PEER_AUTO_TLS=") && !settings.contains("ETCD_PEER_CERT_FILE"), "{settings}");
}
