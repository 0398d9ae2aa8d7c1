//! `health` reports a cluster that restarted without its data.

use crate::support::lab::Lab;
use crate::support::wait_until;

#[test]
fn data_loss_is_reported_until_the_state_is_accepted() {
    let lab = Lab::up(&["--members", "3"]);
    lab.exec("etcd-1", "for i in $(seq 100); do ETCDCTL_API=3 etcdctl put key$i v; done");
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    lab.kill("etcd-1");
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd/default/*");
    }
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl start --no-block etcd");
    }
    wait_until("the two serve", || {
        let endpoint = "--endpoints=http://etcd-2:2379";
        lab.try_etcdctl(&[endpoint, "put", "new", "v"]).code == Some(0)
    });
    let health = || lab.etcdops(&["health", "--timeout", "4s"]);
    let flat = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    // The second look knows it as well as the first.
    for _ in 0..2 {
        let observed = health();
        assert_eq!(observed.code, Some(10), "{}", observed.stdout);
        let text = flat(&observed.stdout);
        for part in [
            "lab has lost data: 2 of 3",
            "was at revision 101",
            "etcd-1 was unreachable when the loss was found, and may still have the old data",
            "Keep etcd-1 powered off",
            "etcdops stop etcd-2 etcd-3 --accept quorum",
        ] {
            assert!(text.contains(part), "no `{part}` in {text}");
        }
        assert!(!text.contains("start etcd-1"), "{text}");
    }
    // As it is hinted.
    let good = |arguments: &[&str]| {
        let ran = lab.etcdops(arguments);
        assert_eq!(ran.code, Some(0), "{arguments:?}: {}{}", ran.stdout, ran.stderr);
    };
    good(&["backup", "--yes"]);
    good(&["stop", "etcd-2", "etcd-3", "--accept", "quorum", "--yes"]);
    lab.start("etcd-1");
    good(&["backup", "--offline", "etcd-1", "--yes"]);
    let listed = lab.etcdops(&["backups", "list", "-o", "json"]).stdout;
    assert!(listed.contains("\"revision\": 101"), "{listed}");

    // Or the new state is the right one.
    assert_eq!(lab.etcdops(&["start", "etcd-2", "etcd-3", "--yes"]).code, Some(3));
    good(&["start", "etcd-2", "etcd-3", "--accept", "data_loss", "--yes"]);
    wait_until("a leader is known", || health().code != Some(11));
    assert_eq!(health().code, Some(10));
    let _ = lab.etcdops(&["health", "--accept-state"]);
    assert!(!flat(&health().stdout).contains("was at revision"));
}
