//! Data directories that were moved aside, rolled back, or lost through a changed `data-dir`.

use crate::support::lab::Lab;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// More than a segment of the log, so that the first one can be removed, as etcd does after a while.
const FILL: &str = "export ETCDCTL_API=3
    for i in $(seq 100); do etcdctl put key$i v >/dev/null; done
    v=$(head -c 1400000 /dev/zero | tr '\\0' x)
    for i in $(seq 50); do printf %s \"$v\" | etcdctl put big >/dev/null; done
    for i in $(seq 30); do etcdctl put more$i v >/dev/null; done";

/// As many do it: the old data is renamed, and the restore is not told of the separate log.
const RESTORE: &str = "cd /var/lib/etcd; mv default \"$1\"; . /etc/default/etcd
    ETCDCTL_API=3 etcdctl snapshot restore /root/s.db --data-dir default --name \"$ETCD_NAME\" \
      --initial-cluster \"$ETCD_INITIAL_CLUSTER\" --initial-advertise-peer-urls \"$ETCD_INITIAL_ADVERTISE_PEER_URLS\" >/dev/null 2>&1
    chown -R etcd: default; systemctl start --no-block etcd";

fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn moved_data_directory_is_put_back_with_its_separate_wal() {
    let small = ["ETCD_SNAPSHOT_COUNT=20", "ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES=10"];
    let lab =
        Lab::up(&["--members", "3", "--set", "ETCD_WAL_DIR=/var/lib/etcd/wal", "--set", small[0], "--set", small[1]]);
    lab.exec("etcd-1", FILL);
    for host in HOSTS {
        let save = "ETCDCTL_API=3 etcdctl --endpoints http://127.0.0.1:2379 snapshot save /root/s.db >/dev/null 2>&1";
        lab.exec(host, save);
    }
    lab.exec("etcd-1", "ETCDCTL_API=3 etcdctl put last v");
    for host in HOSTS {
        lab.exec(
            host,
            "systemctl stop etcd; rm /var/lib/etcd/wal/0000000000000000-*.wal; test -e /var/lib/etcd/wal/*-*.wal",
        );
    }
    // Each operator has a name of their own for it.
    for (host, name) in HOSTS.iter().zip(["default.1", "saved", "../etcd-before"]) {
        lab.exec(host, &format!("set -- {name}; {RESTORE}"));
    }
    wait_until("etcd has given up everywhere", || {
        let states = HOSTS.map(|host| lab.try_exec(host, "systemctl is-active etcd").stdout);
        states.iter().all(|state| state == "failed\n")
    });
    let observed = lab.etcdops(&["recover", "--plan", "--timeout", "30s"]);
    let text = flat(&observed.stdout);
    for part in
        ["/var/lib/etcd/default.1 on etcd-1 (matches the WAL)", "/var/lib/etcd-before on etcd-3", "loses: nothing"]
    {
        assert!(text.contains(part), "no `{part}` in {text}");
    }
    let done = lab.etcdops(&["recover", "--put-back", "--yes", "--timeout", "30s"]);
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert_eq!(lab.etcdctl(&["get", "last", "--print-value-only"]), "v\n");
    let keys = lab.etcdctl(&["get", "--prefix", "key", "--keys-only"]);
    assert_eq!(keys.lines().filter(|line| !line.is_empty()).count(), 100);
    assert_eq!(lab.etcdops(&["health", "--timeout", "30s"]).code, Some(0));
}

#[test]
fn two_disks_that_were_rolled_back_do_not_outvote_the_third() {
    let lab = Lab::up(&["--members", "3"]);
    let put = |from: u32, to: u32| {
        lab.exec(
            "etcd-1",
            &format!("for i in $(seq {from} {to}); do ETCDCTL_API=3 etcdctl put key$i v >/dev/null; done"),
        );
    };
    put(1, 20);
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd; cp -a /var/lib/etcd/default /root/older; systemctl start etcd");
    }
    put(21, 40);
    assert_eq!(lab.etcdops(&["health", "--timeout", "30s"]).code, Some(0));
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd");
    }
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "rm -r /var/lib/etcd/default; mv /root/older /var/lib/etcd/default");
    }
    let refused = lab.etcdops(&["recover", "--start", "--yes", "--timeout", "30s"]);
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    assert!(flat(&refused.stderr).contains("etcd-2 and etcd-3 lack entries"), "{refused:#?}");
    let observed = lab.etcdops(&["recover", "--plan", "--timeout", "30s"]);
    let text = flat(&observed.stdout);
    assert!(text.contains("(recommended)") && text.contains("etcdops recover --force-new-cluster etcd-1"), "{text}");
    let done = lab.etcdops(&["recover", "--force-new-cluster", "etcd-1", "--yes", "--timeout", "30s"]);
    assert_eq!(done.code, Some(0), "{done:#?}");
    let keys = lab.etcdctl(&["get", "--prefix", "key", "--keys-only"]);
    assert_eq!(keys.lines().filter(|line| !line.is_empty()).count(), 40);
}

/// A template changes `data-dir` on all hosts: etcd founds the cluster once more, with the same IDs and without a key.
#[test]
fn cluster_restarted_in_an_empty_directory_gets_its_old_data_back() {
    let lab = Lab::up(&["--members", "3"]);
    lab.exec("etcd-1", "for i in $(seq 50); do ETCDCTL_API=3 etcdctl put key$i v >/dev/null; done");
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd");
    }
    for host in HOSTS {
        lab.exec(
            host,
            "sed -i 's|^ETCD_DATA_DIR=.*|ETCD_DATA_DIR=/var/lib/etcd/defualt|' /etc/default/etcd; systemctl start --no-block etcd",
        );
    }
    wait_until("the empty cluster serves", || {
        lab.etcdops(&["health", "--timeout", "30s"]).stdout.contains("has lost data: 3 of 3 members up")
    });
    // Starting what is there would hide the loss.
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd");
    }
    let refused = lab.etcdops(&["recover", "--start", "--yes", "--timeout", "30s"]);
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    assert!(flat(&refused.stderr).contains("restarted with an empty data directory"), "{refused:#?}");
    let done = lab.etcdops(&["recover", "--yes", "--timeout", "30s"]);
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert!(flat(&done.stdout).contains("Found the old data: /var/lib/etcd/default on etcd-1"), "{done:#?}");
    let keys = lab.etcdctl(&["get", "--prefix", "key", "--keys-only"]);
    assert_eq!(keys.lines().filter(|line| !line.is_empty()).count(), 50);
    assert_eq!(lab.etcdops(&["health", "--timeout", "30s"]).code, Some(0), "the data is not missed any more");
}
