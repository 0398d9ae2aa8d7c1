//! Accidents as operators report them, on real hosts, and handled as a tired operator would: `health`, then its hint to the letter, until the
//! cluster is well. What the hint leaves to a person is done by the test.

use serde_json::Value;

use crate::support::hints::Advice;
use crate::support::lab::Lab;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn put(lab: &Lab, host: &str, key: &str) {
    lab.exec(host, &format!("ETCDCTL_API=3 etcdctl put {key} v"));
}

/// Every member has these keys, and there is one cluster of three.
fn all_have(lab: &Lab, keys: &[&str]) {
    for host in HOSTS {
        let endpoint = format!("--endpoints=http://{host}:2379");
        for key in keys {
            let found = lab.etcdctl(&[&endpoint, "get", key, "--consistency=s", "--print-value-only"]);
            assert_eq!(found, "v\n", "{key} on {host}");
        }
        assert_eq!(lab.etcdctl(&[&endpoint, "member", "list"]).lines().count(), 3);
    }
}

#[test]
fn hints_merge_three_single_member_clusters() {
    let lab = Lab::up(&["--members", "3", "--no-start"]);
    for host in HOSTS {
        // The package started etcd before it was configured.
        lab.exec(
            host,
            "cp /etc/default/etcd /root/settings; : >/etc/default/etcd; systemctl enable --now etcd; sleep 1
             cp /root/settings /etc/default/etcd; systemctl restart etcd",
        );
    }
    put(&lab, "etcd-1", "first");
    put(&lab, "etcd-1", "second");
    for host in &HOSTS[1..] {
        put(&lab, host, "elsewhere");
    }
    let text = lab.follow_hints().text;
    assert!(text.contains("split into 3 single-member clusters"), "{text}");
    all_have(&lab, &["first", "second"]);
}

#[test]
fn a_member_that_was_restored_alone_joins_the_others_again() {
    let lab = Lab::up(&["--members", "3", "--settled"]);
    put(&lab, "etcd-1", "first");
    lab.exec(
        "etcd-3",
        "export ETCDCTL_API=3; etcdctl snapshot save /root/s.db >/dev/null 2>&1; systemctl stop etcd; cd /var/lib/etcd; mv default default.1
         etcdctl snapshot restore --data-dir default /root/s.db >/dev/null 2>&1; chown -R etcd: default; systemctl start etcd",
    );
    put(&lab, "etcd-1", "second");
    let text = lab.follow_hints().text;
    assert!(text.contains("etcd-3 has become a separate cluster"), "{text}");
    all_have(&lab, &["first", "second"]);
}

#[test]
fn hints_reconnect_members_with_new_peer_urls() {
    let lab = Lab::up(&["--members", "3"]);
    put(&lab, "etcd-1", "first");
    wait_until("`health` has seen the healthy cluster", || lab.advice().is_none());
    for host in HOSTS {
        lab.exec(host, "systemctl stop --no-block etcd; sed -i s/:2380/:2390/g /etc/default/etcd");
    }
    wait_until("all are stopped", || {
        HOSTS.iter().all(|host| lab.try_exec(host, "systemctl is-active etcd").stdout.trim() == "inactive")
    });
    for host in HOSTS {
        lab.exec(host, "systemctl start --no-block etcd");
    }
    wait_until("each waits for the others", || {
        lab.advice().is_some_and(|advice| advice.text.contains("still use the peer URLs"))
    });
    lab.follow_hints();
    all_have(&lab, &["first"]);
}

#[test]
fn three_full_disks_are_one_problem_and_lose_nothing() {
    let lab = Lab::up(&["--members", "3", "--disk-mb", "300"]);
    put(&lab, "etcd-1", "first");
    for host in HOSTS {
        lab.fill(host);
    }
    // Small writes fit into what etcd has reserved. A write may also time out before any disk is exhausted.
    let write = "export ETCDCTL_API=3
         for i in $(seq 60); do
             head -c 200000 /dev/zero | tr '\\0' x | etcdctl --command-timeout=2s put big$i >/dev/null 2>&1 || break
         done";
    let ended = |host: &&str| lab.try_exec(host, "systemctl is-active etcd").stdout.trim() == "failed";
    wait_until("etcd has ended everywhere", || {
        lab.exec("etcd-1", write);
        HOSTS.iter().all(&ended)
    });
    let observed = lab.etcdops(&["health", "-o", "json", "--timeout", "20s"]);
    let observed: Value = serde_json::from_str(&observed.stdout).unwrap();
    assert_eq!(observed["problems"].as_array().unwrap().len(), 1, "{observed:#}");
    let advice = Advice::first(&observed).unwrap();
    assert!(advice.hint.starts_with("Free disk space on etcd-1, etcd-2, etcd-3 (other files use "), "{advice:#?}");
    for host in HOSTS {
        lab.unfill(host);
    }
    lab.run_step(&advice.steps[0]);
    all_have(&lab, &["first"]);
}

#[test]
fn data_that_is_damaged_everywhere_is_salvaged_as_hinted() {
    let lab = Lab::up(&["--members", "3"]);
    lab.exec(
        "etcd-1",
        "for i in $(seq 60); do head -c 3000 /dev/zero | tr '\\0' x | ETCDCTL_API=3 etcdctl put key$i; done",
    );
    put(&lab, "etcd-1", "first");
    for host in HOSTS {
        // A page that etcd reads at its start.
        lab.exec(
            host,
            "systemctl stop etcd; db=/var/lib/etcd/default/member/snap/db
             for page in $(seq 4 12); do dd if=/dev/urandom of=$db bs=4096 seek=$page count=1 conv=notrunc 2>/dev/null; done
             systemctl start --no-block etcd",
        );
    }
    let ended = |host: &&str| lab.try_exec(host, "systemctl is-active etcd").stdout.trim() == "failed";
    wait_until("etcd has ended everywhere", || HOSTS.iter().all(&ended));
    let advice = lab.advice().unwrap();
    assert!(advice.steps[0].opens_menu(), "{advice:#?}");
    lab.run_step(&advice.steps[0]);
    all_have(&lab, &["first"]);
}
