//! A cluster that is reachable only through `etcd gateway`, which sends each connection to the next member.

use serde_json::Value;

use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

const MEMBERS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const GATEWAY: &str = "http://etcd-4:23790";

fn start_gateway(options: &[&str]) -> Lab {
    let lab = Lab::up(&[&["--spare", "1"], options].concat());
    let gateway = "etcd gateway start --listen-addr 0.0.0.0:23790 --endpoints etcd-1:2379,etcd-2:2379,etcd-3:2379";
    lab.exec("etcd-4", &format!("systemd-run --unit gateway {gateway}"));
    wait_until("the gateway listens", || lab.exec("etcd-4", "journalctl -u gateway").contains("ready to proxy"));
    for host in MEMBERS {
        lab.cut(host, &["--from", "bastion", "--reject"]);
    }
    lab
}

fn run(lab: &Lab, command: &str) -> Finished {
    let ended = lab.etcdops(&command.split(' ').collect::<Vec<_>>());
    println!("$ etcdops {command}\n{}{}", ended.stdout, ended.stderr);
    ended
}

#[test]
fn members_behind_the_gateway_are_not_reported_as_down() {
    let lab = start_gateway(&["--etcd", "3.5.35"]);
    let etcdops = |command: &str| run(&lab, &format!("--endpoints {GATEWAY} {command}"));
    let etcdctl = |command: &str| lab.exec("etcd-1", &format!("etcdctl --endpoints http://etcd-1:2379 {command}"));
    let shown =
        etcdops("health").assert_output(0, &["is healthy: 3 of 3 members up (2 unreachable from here)", "but running"]);
    assert!(!shown.contains("replace-member") && !shown.contains("Start etcd"), "{shown}");
    etcdops("health -o nagios").assert_output(0, &["ETCD OK"]);

    etcdctl("put /app/a one");
    let backup = etcdops("backup --no-ssh --yes --quiet").expect_success();
    // `apply` opens a new connection, which may lead to another member than that of the plan.
    for _ in MEMBERS {
        etcdctl("del /app/a");
        etcdops(&format!("restore-keys --from {} --prefix /app --plan-out plan", backup.trim())).expect_success();
        assert!(!etcdops("apply plan --yes").assert_output(0, &["is healthy"]).contains("no quorum"));
        assert_eq!(etcdctl("get /app/a --print-value-only"), "one\n");
    }
    for command in ["defrag --min-gain 0", "defrag --compact", "defrag etcd-2 --compact", "defrag etcd-1 etcd-2"] {
        etcdops(&format!("{command} --yes"))
            .assert_output(3, &["unreachable from this machine", "nothing was changed"]);
    }
    assert_eq!(etcdctl("get /app/a --rev 2 --print-value-only"), "one\n");
    for host in MEMBERS {
        assert!(!lab.exec(host, "journalctl -u etcd").contains("starting defragment"));
    }

    run(&lab, &format!("--config new.yaml init {GATEWAY} --yes")).assert_output(0, &["3 of 3 members up"]);
    let inventory = std::fs::read_to_string(lab.bastion().home().join("new.yaml")).unwrap();
    assert!(inventory.matches(GATEWAY).count() == 1 && !inventory.contains("client_url"), "{inventory}");
    let checked = run(&lab, "--config new.yaml config check --no-ssh").assert_output(0, &["a load balancer"]);
    assert!(!checked.contains("spare") && !checked.contains("etcd-4 etcd"), "{checked}");

    lab.exec("etcd-3", "systemctl stop etcd");
    wait_until("the peers notice", || etcdops("health").stdout.contains("etcd-3 is down or partitioned"));
    etcdops("health").assert_output(10, &["2 of 3 members up (1 unreachable from here)"]);
}

#[test]
fn metrics_are_attributed_by_member_id() {
    let lab = start_gateway(&[]);
    let etcdctl = "etcdctl --endpoints http://etcd-2:2379";
    lab.exec("etcd-2", &format!("head -c 1000000 /dev/zero | {etcdctl} put large"));
    lab.exec("etcd-2", &format!("systemd-run sh -c 'while sleep 0.2; do {etcdctl} get large >/dev/null; done'"));
    for _ in 0..6 {
        let report = run(&lab, &format!("--endpoints {GATEWAY} diagnose --for 3s -o json")).expect_success();
        let report: Value = serde_json::from_str(&report).unwrap();
        let members = report["members"].as_array().unwrap().iter();
        let measured: Vec<_> =
            members.filter_map(|member| Some((member, member["client_out_bytes_per_second"].as_f64()?))).collect();
        let [(member, rate)] = measured[..] else { panic!("{report:#}") };
        assert_eq!(rate > 100_000.0, member["name"] == "etcd-2", "{report:#}");
    }
}

#[test]
fn the_server_name_replaces_the_name_of_the_gateway() {
    let lab = start_gateway(&["--tls"]);
    let pki = lab.dir().join("pki").display().to_string();
    let flags = format!(
        "--endpoints https://etcd-4:23790 --cacert {pki}/ca.crt --cert {pki}/client.crt --key {pki}/client.key"
    );
    run(&lab, &format!("{flags} health")).assert_output(12, &["not valid for etcd-4", "--tls-server-name"]);
    run(&lab, &format!("{flags} health --tls-server-name other.test")).assert_output(12, &["not valid for other.test"]);
    // The state of the other members comes from the metrics, so HTTP must use the name too.
    for name in ["localhost", "127.0.0.1"] {
        run(&lab, &format!("{flags} health --tls-server-name {name}")).assert_output(0, &["3 of 3 members up"]);
    }
}
