//! A member that a typo has stopped, next to a spare host.

use crate::support::lab::Lab;
use crate::support::membership::names;
use crate::support::wait_until;

#[test]
fn the_member_stays_on_its_host_and_is_started_after_the_correction() {
    let lab = Lab::up(&["--members", "3", "--spare", "1"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let members = lab.etcdctl(&["member", "list"]);
    lab.exec("etcd-3", "echo ETCD_HEARTBEAT_INTERVAL=100ms >>/etc/default/etcd; systemctl restart etcd || true");
    wait_until("the unit has failed", || lab.try_exec("etcd-3", "systemctl is-failed etcd").code == Some(0));
    let pass = |mode| lab.etcdops(&["converge", "--repair", "--after", "0s", "--replace-unreachable", mode]);

    let with_typo = pass("--plan");
    assert!(!with_typo.stdout.contains("etcd-4"), "{with_typo:#?}");

    lab.exec("etcd-3", "sed -i '$d' /etc/default/etcd");
    pass("--yes").assert_output(0, &["Restarted etcd on etcd-3"]);
    assert_eq!(lab.etcdctl(&["member", "list"]), members);
    assert!(lab.keys_of_voters(&names(&lab)).contains("kept"));
}
