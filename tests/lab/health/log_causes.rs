//! Causes that show only far from the end of a member's log, or only in the logs of its peers.

use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

#[track_caller]
fn fails_with(ran: &Finished, parts: &[&str]) {
    let text = format!("{} {}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert_ne!(ran.code, Some(0), "{ran:#?}");
    for part in parts {
        assert!(text.contains(part), "no `{part}` in {ran:#?}");
    }
}

fn health_says(lab: &Lab, text: &str) -> String {
    let mut hint = None;
    wait_until(text, || {
        let advice = lab.advice();
        println!("{advice:?}");
        hint = advice.filter(|advice| advice.text.contains(text)).map(|advice| advice.hint);
        hint.is_some()
    });
    hint.unwrap()
}

#[test]
fn causes_are_found_in_the_whole_last_start_and_in_the_logs_of_peers() {
    let lab = Lab::up(&["--members", "3", "--tls", "--client-cert-auth", "--settled"]);
    lab.etcdctl(&["put", "first", "v"]);
    lab.exec("etcd-3", "cp /etc/default/etcd /root/settings");

    // The new member connects from an address that its certificate lacks. Only its peers log that.
    let route = |source: &str| format!("ip route replace 10.77.0.0/24 dev eth0 src {source}");
    lab.exec("etcd-3", &format!("systemctl stop etcd; ip addr add 10.77.0.113/24 dev eth0; {}", route("10.77.0.113")));
    let replaced = lab.etcdops(&["replace-member", "etcd-3", "--accept", "peers", "--yes"]);
    fails_with(&replaced, &["rejects etcd-3", "does not match any of DNSNames"]);
    lab.exec("etcd-3", &route("10.77.0.13"));
    lab.etcdops(&["resume", "--yes"]).expect_success();

    // Configuration management restores the first settings on an empty disk, so etcd takes the removed ID.
    lab.exec("etcd-3", "systemctl stop etcd; rm -r /var/lib/etcd/default/*; cp /root/settings /etc/default/etcd");
    lab.try_exec("etcd-3", "systemctl start etcd");
    let hint = health_says(&lab, "ID of a member that was removed");
    assert_eq!(hint, "etcdops replace-member etcd-3");
    lab.follow_hints();

    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        let endpoint = format!("--endpoints=https://{host}:2379");
        assert_eq!(lab.etcdctl(&[&endpoint, "get", "first", "--consistency=s", "--print-value-only"]), "v\n");
        assert_eq!(lab.etcdctl(&[&endpoint, "member", "list"]).lines().count(), 3);
    }
}
