//! A cluster of etcd 3.4 that is found through SRV records with a name suffix, and whose peers use auto-TLS. It loses
//! its leader, then its quorum, and then DNS.

#![expect(clippy::disallowed_methods, reason = "tests delete files of their own")]

use std::fs;

use serde_json::Value;

use crate::support::lab::{Lab, NameServer};
use crate::support::wait_until;
use crate::support::writer::Writer;

const VERSION: &str = "3.4.23";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const FALLBACK: &str = "warning: using the last known members of c1";

/// Bootstraps the cluster as configuration management would, without etcdops.
fn bootstrap(lab: &Lab) -> NameServer {
    let services = [("server-ssl", 2380), ("client", 2379)];
    let records = services
        .map(|(service, port)| HOSTS.map(|host| format!("_etcd-{service}-c1._tcp.lab.example.org {port} {host}")));
    let server = NameServer::start(lab, &records.concat());

    for host in HOSTS {
        lab.use_name_server(host);
        let settings = format!(
            "ETCD_NAME='{host}'
ETCD_DISCOVERY_SRV='lab.example.org'
ETCD_DISCOVERY_SRV_NAME='c1'
ETCD_INITIAL_ADVERTISE_PEER_URLS='https://{host}:2380'
ETCD_LISTEN_PEER_URLS='https://0.0.0.0:2380'
ETCD_LISTEN_CLIENT_URLS='http://0.0.0.0:2379'
ETCD_ADVERTISE_CLIENT_URLS='http://{host}:2379'
ETCD_PEER_AUTO_TLS=true
DAEMON_ARGS=\"--initial-cluster-token c1 --initial-cluster-state new\""
        );
        lab.exec(
            host,
            &format!("cat >/etc/default/etcd <<'END'\n{settings}\nEND\nsystemctl enable --now --no-block etcd"),
        );
    }

    wait_until("the cluster is healthy", || lab.try_etcdctl(&["endpoint", "health"]).code == Some(0));
    for host in HOSTS {
        lab.exec(host, "sed -i 's/state new/state existing/' /etc/default/etcd");
    }
    server
}

/// The leader's host, once one of the `running` hosts leads.
fn find_leader(lab: &Lab, running: &[&'static str]) -> &'static str {
    let mut leader = None;
    wait_until("a leader is elected", || {
        let listed = lab.etcdops_without_inventory(&["members", "-o", "json"]);
        let listed: Value = serde_json::from_str(&listed.stdout).unwrap_or_default();
        let row = listed["members"].as_array().and_then(|rows| rows.iter().find(|row| row["role"] == "leader"));
        leader = row.and_then(|row| running.iter().copied().find(|host| row["name"] == *host));
        leader.is_some()
    });
    leader.unwrap()
}

#[test]
fn cluster_survives_the_loss_of_its_leader_its_quorum_and_dns() {
    let lab = Lab::up(&["--members", "3", "--etcd", VERSION, "--no-start"]);
    let name_server = bootstrap(&lab);
    let etcdops = |words: &[&str]| lab.etcdops_without_inventory(words);
    let wait_for_health = |code| wait_until("health changes", || etcdops(&["health"]).code == Some(code));

    let ssh_config = lab.dir().join("ssh/config").display().to_string();
    let discovery = ["--discovery-srv", "lab.example.org", "--discovery-srv-name", "c1"];
    etcdops(&[&["init", "--ssh-config", &ssh_config, "--yes"], &discovery[..]].concat()).expect_success();
    lab.etcdctl(&["put", "before", "yes"]);
    etcdops(&["backup", "--yes"]).expect_success();

    // The cluster keeps serving without its leader.
    let writer = Writer::start(&lab, VERSION, &HOSTS);
    let first = find_leader(&lab, &HOSTS);
    lab.kill(first);
    let others: Vec<&str> = HOSTS.into_iter().filter(|host| *host != first).collect();
    let second = find_leader(&lab, &others);
    etcdops(&["health"]).assert_output(10, &[first]);
    writer.end(&lab);

    lab.kill(second);
    wait_for_health(11);

    // Without DNS, the diagnosis is the same, and local commands do not notice.
    drop(name_server);
    etcdops(&["health"]).assert_output(11, &[FALLBACK]);
    let listed = etcdops(&["backups", "list"]);
    assert!(!listed.stderr.contains("warning:") && listed.code == Some(0), "{listed:#?}");

    lab.start(first);
    wait_for_health(10);
    let running: Vec<&str> = HOSTS.into_iter().filter(|host| *host != second).collect();
    lab.etcdctl_at(&running, &["put", "after", "yes"]).expect_success();
    lab.start(second);
    wait_for_health(0);
    assert_eq!(lab.etcdctl_at(&[second], &["get", "after", "--print-value-only"]).expect_success(), "yes\n");

    recover_without_dns(&lab);
    connect_without_stored_endpoints(&lab);
}

fn recover_without_dns(lab: &Lab) {
    let keys = lab.keys_of_voters(&HOSTS);
    for host in &HOSTS[1..] {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd/default/member");
    }

    let recovered = lab.etcdops_without_inventory(&["recover", "--full", "--yes"]);
    recovered.assert_output(0, &[FALLBACK, "On etcd-2, discovery-srv (ETCD_DISCOVERY_SRV) is commented out"]);
    let kept = lab.keys_of_voters(&HOSTS);
    assert!(keys.iter().all(|key| key == "leased" || kept.contains(key)), "{kept:?}");
}

fn connect_without_stored_endpoints(lab: &Lab) {
    fs::remove_dir_all(lab.bastion().home().join(".local/state/etcdops/clusters/srv")).unwrap();
    lab.etcdops_without_inventory(&["backups", "verify"]).expect_success();

    let error = lab.etcdops_without_inventory(&["health"]).assert_output(12, &["--cluster c1 --endpoints"]);
    let (_, flags) = error.split_once("use: ").unwrap();
    let words: Vec<&str> = ["config", "check"].into_iter().chain(flags.split(' ')).collect();
    lab.etcdops_without_inventory(&words).expect_success();
}
