//! Broken peer links that open connections hide, on real hosts with TLS.

use serde_json::Value;

use crate::support::lab::Lab;
use crate::support::wait_until;

/// The exit code of a command, and its output on one line.
fn run(lab: &Lab, arguments: &[&str]) -> (Option<i32>, String) {
    let done = lab.etcdops(arguments);
    let output = format!("{} {}", done.stdout, done.stderr);
    (done.code, output.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// The texts of the problems with peer links and their certificates.
fn link_problems(lab: &Lab) -> Vec<String> {
    let health = lab.etcdops(&["health", "-o", "json", "--timeout", "30s"]);
    let document: Value = serde_json::from_str(&health.stdout).unwrap_or_else(|_| panic!("{health:#?}"));
    let is_link = |problem: &&Value| {
        ["peer-link-down", "member-isolated", "next-start-unsafe"].iter().any(|code| problem["code"] == *code)
    };
    let problems = document["problems"].as_array().unwrap().iter().filter(is_link);
    problems.map(|problem| problem["text"].as_str().unwrap().to_owned()).collect()
}

#[track_caller]
fn assert_one_problem(lab: &Lab, text: &str) {
    let problems = link_problems(lab);
    assert!(problems.len() == 1 && problems[0].contains(text), "{problems:#?}");
}

fn block_new_connections(lab: &Lab, host: &str, from: &str) {
    let rule = format!("ip saddr {from} tcp dport 2380 tcp flags syn drop");
    lab.exec(host, &format!("nft 'table ip new {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'"));
}

fn pids(lab: &Lab) -> [String; 3] {
    ["etcd-1", "etcd-2", "etcd-3"].map(|host| lab.exec(host, "pidof etcd"))
}

#[test]
fn a_removal_that_depends_on_a_one_way_link_is_refused() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "key", "kept"]);
    lab.etcdops(&["move-leader", "etcd-1", "--yes"]).expect_success();
    let before = pids(&lab);
    lab.cut("etcd-3", &["--from", "etcd-2", "--port", "2380", "--reject"]);

    let (code, output) = run(&lab, &["remove-member", "etcd-1", "--yes"]);
    assert_eq!(code, Some(3), "{output}");
    assert!(output.contains("etcd-2 cannot reach etcd-3"), "{output}");
    assert_eq!(pids(&lab), before);
    assert_eq!(lab.etcdctl(&["member", "list"]).lines().count(), 3);
    let health = lab.etcdops(&["health", "-o", "json", "--timeout", "30s"]);
    let document: Value = serde_json::from_str(&health.stdout).unwrap();
    assert_eq!(document["quorum"]["tolerates"], 0, "{document:#}");

    // Removing one end of the link is a repair.
    lab.etcdops(&["remove-member", "etcd-3", "--yes"]).expect_success();
    let etcdctl = "etcdctl --endpoints http://etcd-2:2379";
    lab.exec("etcd-2", &format!("{etcdctl} put other written"));
    assert_eq!(lab.exec("etcd-2", &format!("{etcdctl} get key --print-value-only")).trim(), "kept");
}

#[test]
fn a_rolling_restart_continues_after_it_has_restored_quorum() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "key", "kept"]);
    lab.etcdops(&["move-leader", "etcd-3", "--yes"]).expect_success();
    // Members with this setting cannot connect to their peers, so the last one never becomes ready.
    for (host, option) in [("etcd-1", ""), ("etcd-2", ""), ("etcd-3", "--no-block")] {
        lab.exec(host, "echo HTTP_PROXY=http://127.0.0.1:1 >>/etc/default/etcd; systemctl stop etcd");
        lab.exec(host, &format!("systemctl start {option} etcd"));
        wait_until("etcd runs", || lab.try_exec(host, "pidof etcd").code == Some(0));
        lab.exec(host, "sed -i /HTTP_PROXY/d /etc/default/etcd");
    }
    wait_until("quorum is lost", || lab.try_etcdctl(&["get", "key"]).code != Some(0));
    let before = pids(&lab);
    lab.etcdops(&["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"]).expect_success();
    assert!(pids(&lab).iter().zip(&before).all(|(now, before)| now != before));
    assert_eq!(lab.etcdctl(&["get", "key", "--print-value-only"]).trim(), "kept");
}

#[test]
fn hidden_link_faults_are_named_and_cause_no_outage() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--tls"]);
    lab.etcdctl(&["put", "key", "kept"]);
    let rejected = || lab.exec("etcd-1", "journalctl -u etcd | grep -c 'rejected connection'; true");
    let (before, rejected_before) = (pids(&lab), rejected());
    assert_eq!(link_problems(&lab), Vec::<String>::new());
    assert_eq!(rejected(), rejected_before, "the test connections are not logged");

    block_new_connections(&lab, "etcd-2", "10.77.0.13");
    block_new_connections(&lab, "etcd-3", "10.77.0.12");
    assert_one_problem(&lab, "etcd-2 and etcd-3 cannot reach each other on port 2380");
    let (code, output) = run(&lab, &["stop", "etcd-1", "--yes"]);
    assert_eq!(code, Some(3), "{output}");
    assert!(output.contains("cannot reach each other"), "{output}");
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "nft delete table ip new");
    }

    // etcd keeps the CA that it read at its start.
    lab.exec("etcd-2", "cd /etc/etcd/pki; cp ca.crt /root; openssl req -x509 -newkey ed25519 -nodes -keyout /dev/null -out ca.crt -subj /CN=other 2>&1");
    assert_one_problem(&lab, "Restarting etcd on etcd-2 is unsafe");
    let (code, output) = run(&lab, &["restart", "etcd-2", "--yes"]);
    assert_eq!(code, Some(3), "{output}");
    lab.exec("etcd-2", "cat /root/ca.crt >/etc/etcd/pki/ca.crt");

    // The new host connects from an address that its certificate does not have.
    lab.exec("etcd-4", "ip addr add 10.77.0.114/24 dev eth0; ip route replace 10.77.0.0/24 dev eth0 src 10.77.0.114");
    let (code, output) = run(&lab, &["add-member", "etcd-4", "--no-backup", "--yes"]);
    assert_eq!(code, Some(3), "{output}");
    assert!(output.contains("source address 10.77.0.114"), "{output}");

    assert_eq!(pids(&lab), before, "no member was restarted");
    assert_eq!(lab.etcdctl(&["member", "list"]).lines().count(), 3);
    let (code, output) = run(&lab, &["restart", "etcd-2", "--yes"]);
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(lab.etcdctl(&["get", "key", "--print-value-only"]).trim(), "kept");
}
