//! Faults that change the names and URLs of members, so that only their IDs lead to their hosts.

use super::full::{FULL, THREE, flat, with_keys};
use crate::lab::gameday::catalog::MEMBER;
use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::wait_until;

fn count_members_named(lab: &Lab, name: &str) -> usize {
    lab.etcdctl_at(&["etcd-1"], &["member", "list"]).stdout.matches(&format!(", {name}, ")).count()
}

#[test]
fn a_cloned_data_directory_is_named_and_replaced() {
    let (lab, keys) = with_keys(&["--inventory", "smallest"]);
    lab.freeze("etcd-2");
    let archive = lab.exec("etcd-2", &format!("tar -C {MEMBER} -cz --exclude '*.tmp' . | base64"));
    let file = lab.dir().join("clone");
    std::fs::write(&file, archive).unwrap();
    lab.put(&file, "etcd-3", "/root/clone", "600");

    let unpack = format!("rm -r {MEMBER}/*; base64 -d /root/clone | tar -C {MEMBER} -xz");
    lab.exec("etcd-3", &format!("systemctl stop etcd; {unpack}; systemctl start --no-block etcd"));
    wait_until("the clone has published its name", || count_members_named(&lab, "etcd-3") == 2);

    // Two processes with one ID race until either crashes. A new term makes the leader forget what the clone has received.
    lab.exec("etcd-3", "systemctl kill -s KILL etcd; systemctl stop etcd");
    lab.exec("etcd-1", "systemctl kill -s KILL etcd; systemctl stop etcd; systemctl start --no-block etcd");
    lab.thaw("etcd-2");
    wait_until("the others have quorum", || lab.etcdctl_at(&THREE[..2], &["endpoint", "health"]).code == Some(0));
    wait_until("health names the clone", || {
        lab.advice().is_some_and(|advice| advice.text.contains("copy of the data of etcd-2"))
    });

    let replaced = flat(&ends(&lab, &["replace-member", "etcd-3", "--yes"], 0));
    assert!(!replaced.contains("etcdops start"), "{replaced}");
    assert_eq!(lab.keys_of_voters(&THREE), keys);
    assert_eq!(lab.problem_codes(), ["client-url-wrong"]);

    ends(&lab, &["restart", "etcd-2", "--yes"], 0);
    assert_eq!(THREE.map(|name| count_members_named(&lab, name)), [1, 1, 1]);
    assert_eq!(lab.keys_of_voters(&THREE), keys);
}

/// Moves the hosts from 10.77.0.1N to 10.77.0.11N, and updates etcd's settings and the operator's files.
fn change_addresses(lab: &Lab) {
    for host in THREE {
        lab.exec(host, "systemctl kill -s KILL etcd; systemctl stop etcd");
    }
    for (host, number) in THREE.into_iter().zip(1..) {
        lab.exec(
            host,
            &format!("ip addr del 10.77.0.1{number}/24 dev eth0; ip addr add 10.77.0.11{number}/24 dev eth0"),
        );
        lab.exec(host, r"sed -i 's/10\.77\.0\.1/&1/g' /etc/default/etcd; systemctl start --no-block etcd");
    }
    for file in ["etcdops.yaml", "ssh/config"].map(|name| lab.dir().join(name)) {
        let text = std::fs::read_to_string(&file).unwrap();
        std::fs::write(&file, text.replace("10.77.0.1", "10.77.0.11")).unwrap();
    }
}

#[test]
fn a_full_recovery_follows_the_members_to_new_addresses() {
    const MOVED: [&str; 3] = ["10.77.0.111", "10.77.0.112", "10.77.0.113"];
    let (lab, keys) = with_keys(&["--layout", "debian"]);
    change_addresses(&lab);

    for recovery in [&FULL[..], &["recover", "--from-copy", MOVED[0], "--yes"]] {
        let refusal = flat(&ends(&lab, recovery, 3));
        assert!(refusal.contains("is not valid for 10.77.0.111") && refusal.contains("certs renew"), "{refusal}");
    }
    let key = lab.dir().join("pki/ca.key");
    ends(&lab, &["certs", "renew", "--ca-key", key.to_str().unwrap(), "--yes"], 0);
    wait_until("health names the cause", || lab.problem_codes().iter().any(|code| code == "peer-addresses-changed"));

    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&MOVED), keys);
}
