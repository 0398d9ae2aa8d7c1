//! The checks of a restart after the etcd binary was replaced by hand.

use crate::support::lab::Lab;
use crate::support::wait_until;

#[test]
fn an_upgrade_to_3_6_waits_for_a_raft_snapshot_and_a_downgrade_is_allowed() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5.35", "--v2", "--settled"]);
    let v2 = |words: &str| lab.exec("etcd-1", &format!("curl -sS {words}"));
    v2("-XPUT http://127.0.0.1:2379/v2/keys/a -d value=x");
    v2("-XDELETE http://127.0.0.1:2379/v2/keys/a");
    let health = || {
        let observed = lab.etcdops(&["health", "--timeout", "30s"]);
        observed.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let warning = "etcd 3.6 would not start on etcd-1. The WAL has v2 API requests (";
    let told = health();
    assert!(told.contains(warning), "{told}");
    // As `etcdops upgrade` does it.
    lab.exec("etcd-1", "sed -i '/ETCD_ENABLE_V2/d' /etc/default/etcd; echo ETCD_SNAPSHOT_COUNT=10 >>/etc/default/etcd");
    lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]).expect_success();
    lab.exec("etcd-1", "for i in $(seq 20); do ETCDCTL_API=3 etcdctl put k$i v; done");
    let told = health();
    assert!(!told.contains("v2 API requests"), "{told}");
    lab.use_version("etcd-1", "3.6");
    lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]).expect_success();

    // Back again: refused until the cluster is downgraded.
    lab.use_version("etcd-1", "3.5.35");
    let restart = || lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]);
    assert_eq!(restart().code, Some(3));
    wait_until("the downgrade is enabled", || {
        lab.try_exec("etcd-1", "ETCDCTL_API=3 /opt/etcd/3.6.16/etcdctl downgrade enable 3.5").code == Some(0)
    });
    let done = restart();
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert!(health().contains("3.5.35"));
}
