//! Peer connections are verified with the hosts' own certificates before a member is added.

use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

fn added(lab: &Lab) -> (Finished, String) {
    let done = lab.etcdops(&["add-member", "etcd-3", "--no-backup", "--yes", "-v"]);
    let all = format!("{} {}", done.stdout, done.stderr);
    let message = all.split_whitespace().collect::<Vec<_>>().join(" ");
    (done, message)
}

/// Refused with these words, and nothing is different.
fn refused(lab: &Lab, words: &[&str]) {
    let (done, message) = added(lab);
    assert_eq!(done.code, Some(3), "{done:#?}");
    for word in words {
        assert!(message.contains(word), "{word}: {message}");
    }
    assert_eq!(lab.etcdctl(&["member", "list"]).lines().count(), 2, "no member was added");
    assert_eq!(lab.exec("etcd-3", "ls /var/lib/etcdops 2>/dev/null; true"), "", "nothing was written");
    let listener = lab.exec("etcd-3", "pgrep -x openssl; ss -Htln sport = 2380; true");
    assert_eq!(listener, "", "the listener has ended");
}

#[test]
fn blocked_port_or_invalid_peer_certificate_is_refused_before_any_change() {
    let lab = Lab::up(&["--members", "2", "--spare", "1", "--tls", "--client-cert-auth"]);
    // A firewall in one direction only, whether it drops or refuses.
    for options in [
        &["--from", "etcd-1", "--port", "2380", "--one-way"][..],
        &["--from", "etcd-1", "--port", "2380", "--one-way", "--reject"],
    ] {
        lab.cut("etcd-3", options);
        refused(&lab, &["etcd-1 does not reach etcd-3 on etcd-3:2380"]);
        lab.heal("etcd-3");
    }
    lab.cut("etcd-2", &["--from", "etcd-3", "--port", "2380", "--one-way"]);
    refused(&lab, &["etcd-3 does not reach etcd-2 on etcd-2:2380: connection timed out"]);
    lab.heal("etcd-2");
    // Certificates that etcd would not take.
    let with_certificate = |script: &str, words: &[&str]| {
        lab.exec("etcd-3", "cp -a /etc/etcd/pki /root/pki");
        lab.exec("etcd-3", &format!("cd /etc/etcd/pki; {script}; chown etcd: *"));
        refused(&lab, words);
        lab.exec("etcd-3", "rm -r /etc/etcd/pki; mv /root/pki /etc/etcd/pki");
    };
    with_certificate("rm server.crt", &["etcd-3: its peer certificate /etc/etcd/pki/server.crt does not exist"]);
    with_certificate("rm server.key", &["peer key /etc/etcd/pki/server.key does not exist"]);
    let own =
        "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -keyout server.key -out server.crt -subj /CN=x -addext";
    with_certificate(&format!("{own} subjectAltName=DNS:etcd-3; cp server.crt ca.crt"), &["certificate"]);
    let dir = lab.dir().join("pki");
    let read = |name: &str| std::fs::read_to_string(dir.join(name)).unwrap_or_default();
    let other =
        format!("printf '%s' '{}' >server.crt; printf '%s' '{}' >server.key", read("etcd-2.crt"), read("etcd-2.key"));
    with_certificate(&other, &["etcd-1 does not reach etcd-3", "the peer certificate does not match the peer URL"]);
    // Left over from an addition that was not finished: the members call it already, and it is carried on with.
    lab.etcdctl(&["member", "add", "etcd-3", "--learner", "--peer-urls=https://etcd-3:2380"]);
    let (done, message) = added(&lab);
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert!(message.contains("4 connections work, with the hosts' own peer certificates"), "{message}");
    assert!(!message.contains("PRIVATE KEY"), "{message}");
    another_name(&lab);
    unseen_from_here(&lab);
    by_auto_tls(&lab);
}

/// A peer URL whose name leads to the member, and for which its certificate does not hold.
fn another_name(lab: &Lab) {
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(host, "getent hosts etcd-3 | awk '{ print $1, \"moved\" }' >>/etc/hosts");
    }
    let text = lab.exec("etcd-3", "cat /etc/default/etcd");
    for port in [2380, 2390] {
        let url = format!("https://moved:{port}");
        let done = lab.etcdops(&["update-member", "etcd-3", "--peer-url", &url, "--no-backup", "--yes"]);
        let all = format!("{} {}", done.stdout, done.stderr);
        let message = all.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(done.code, Some(3), "{message}");
        let word = format!("etcd-1 does not reach etcd-3 on moved:{port}: the peer certificate does not match");
        assert!(message.contains(&word), "{message}");
    }
    assert_eq!(lab.exec("etcd-3", "cat /etc/default/etcd"), text, "nothing was written");
    assert!(!lab.etcdctl(&["member", "list"]).contains("moved"));
}

/// A member that lives, with its client port closed to this machine alone.
fn unseen_from_here(lab: &Lab) {
    lab.cut("etcd-3", &["--from", "bastion", "--port", "2379"]);
    let plan = lab.etcdops(&["replace-member", "etcd-3", "--no-backup", "--plan"]);
    lab.heal("etcd-3");
    let all = format!("{} {}", plan.stdout, plan.stderr);
    let message = all.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("but etcd is running on etcd-3"), "{message}");
}

/// Peers whose certificates etcd makes itself have nothing that could be proved beforehand but their ports.
fn by_auto_tls(lab: &Lab) {
    let removed = lab.etcdops(&["remove-member", "etcd-3", "--no-backup", "--yes"]);
    assert_eq!(removed.code, Some(0), "{removed:#?}");
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        let settings =
            "sed -i '/^ETCD_PEER_/d' /etc/default/etcd; echo 'ETCD_PEER_AUTO_TLS=\"true\"' >>/etc/default/etcd";
        lab.exec(host, settings);
    }
    for host in ["etcd-1", "etcd-2"] {
        lab.exec(host, "systemctl restart --no-block etcd");
    }
    wait_until("both serve again", || lab.etcdops(&["health"]).code == Some(0));
    let (done, message) = added(lab);
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert!(message.contains("TCP only from etcd-1"), "{message}");
}

/// An openssl whose server does not get the signal that ends a plan.
const DETACHED_SERVER: &str = r#"#!/bin/sh
[ "$1" = s_server ] || exec /usr/bin/openssl "$@"
setsid /usr/bin/openssl "$@" >/dev/null 2>&1 &
wait"#;

#[test]
fn the_test_listener_of_an_earlier_plan_does_not_refuse_a_join_but_another_listener_does() {
    let lab = Lab::up(&["--members", "3", "--settled"]);
    let replace = |mode: &str| lab.etcdops(&["replace-member", "etcd-3", "--no-backup", mode]);
    let is_listening = || !lab.exec("etcd-3", "ss -Htln sport = 2380").is_empty();
    let end_listener = || {
        lab.exec("etcd-3", "pkill -x openssl");
        wait_until("the peer port is free", || !is_listening());
    };

    lab.exec("etcd-3", "systemctl stop etcd");
    wait_until("the other members serve", || lab.try_etcdctl(&["put", "key", "value"]).code == Some(0));

    lab.shadow_tool("etcd-3", "openssl", DETACHED_SERVER);
    replace("--plan").expect_success();
    assert!(is_listening(), "the listener has outlived its plan");
    replace("--plan").expect_success();
    end_listener();

    lab.exec("etcd-3", "systemd-run /usr/bin/openssl s_server -accept 2380 -rev -nocert");
    wait_until("the other server listens", is_listening);
    replace("--plan").assert_output(3, &["on the same host: something listens on port 2380"]);
    end_listener();

    lab.exec("etcd-3", "rm /usr/local/sbin/openssl");
    replace("--yes").expect_success();
    assert_eq!(lab.exec("etcd-3", "etcdctl --endpoints=http://etcd-3:2379 get key --print-value-only"), "value\n");
}
