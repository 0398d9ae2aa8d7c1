//! A hidden fault must not become an outage through a stop.

use crate::support::lab::{Finished, Lab};
use crate::support::runs::run_id;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn flat(ran: &Finished) -> String {
    format!("{} {}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn invocations(lab: &Lab) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, "systemctl show -P InvocationID etcd"))
}

#[test]
fn stop_is_refused_with_a_cut_peer_link_and_reverted_if_quorum_is_lost() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "before", "1"]);
    lab.etcdops(&["move-leader", "etcd-1", "--yes"]).expect_success();
    lab.cut("etcd-3", &["--from", "etcd-2"]);
    let before = invocations(&lab);
    for command in [&["stop", "etcd-1", "--yes"][..], &["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"]] {
        let refused = lab.etcdops(&[command, &["-v"]].concat());
        assert_eq!(refused.code, Some(3), "{refused:#?}");
        let text = flat(&refused);
        assert!(
            text.contains("etcd-2 and etcd-3 cannot reach each other") && text.contains("--accept peers"),
            "{text}"
        );
    }
    assert_eq!(invocations(&lab), before);

    // The link is cut again when etcd-1 stops, after the last check.
    lab.heal("etcd-3");
    wait_until("the cluster is healthy", || lab.etcdops(&["stop", "etcd-1", "--plan"]).code == Some(0));
    lab.exec(
        "etcd-1",
        "mkdir -p /etc/systemd/system/etcd.service.d
         printf '[Service]\\nExecStop=/bin/sh -c \"until test -e /run/cut; do sleep 0.1; done\"\\n' \
           >/etc/systemd/system/etcd.service.d/wait-for-cut.conf
         systemctl daemon-reload",
    );
    let stopped = std::thread::scope(|scope| {
        let stop = scope.spawn(|| lab.etcdops(&["stop", "etcd-1", "--yes"]));
        wait_until("etcd is stopping", || lab.exec("etcd-1", "systemctl show -P ActiveState etcd") == "deactivating\n");
        lab.cut("etcd-3", &["--from", "etcd-2"]);
        lab.exec("etcd-1", "touch /run/cut");
        stop.join().unwrap()
    });
    assert_eq!(stopped.code, Some(1), "{stopped:#?}");
    assert!(flat(&stopped).contains("etcd was started there again. Quorum is restored."), "{stopped:#?}");
    lab.etcdctl(&["--endpoints=http://etcd-1:2379", "put", "after", "2"]);
    let health = flat(&lab.etcdops(&["health"]));
    assert!(!health.contains(&run_id(lab.bastion())), "{health}");

    lab.heal("etcd-3");
    for host in HOSTS {
        let endpoint = format!("--endpoints=http://{host}:2379");
        let keys = || lab.try_etcdctl(&[&endpoint, "get", "--prefix", ""]).stdout;
        wait_until("the member has all keys", || keys() == "after\n2\nbefore\n1\n");
    }
}
