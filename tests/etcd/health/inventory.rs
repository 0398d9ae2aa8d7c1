//! The additional information from an inventory: hosts with a silent ssh, and members that it does not list.

use serde_json::Value;

use super::{all_healthy, cluster_of, until};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::fakes::Fake;

/// etcd's ports, its peers' ports and the hosts' ssh accept connections and never answer: the command still exits.
/// `sim::health_timeout` checks the duration on a simulated clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_exits_with_unknown_if_every_connection_hangs() {
    let mut holes = Vec::new();
    for _ in 0..10 {
        holes.push(Fake::black_hole().await);
    }
    let port = holes[0].address.port();
    let cli = Cli::new();
    let ssh = format!("Host *\n  HostName 127.0.0.1\n  Port {port}\n  StrictHostKeyChecking no\n");
    let config = cli.write("ssh_config", &ssh).display().to_string();
    let mut inventory = format!("clusters:\n  c:\n    endpoints: [{}]\n", holes[0].url("http"));
    inventory.push_str(&format!("    ssh: {{config: {config}}}\n    hosts:\n"));
    for (number, pair) in holes.chunks(2).enumerate() {
        let (client, peer) = (pair[0].url("http"), pair[1].url("http"));
        inventory.push_str(&format!("      h{number}: {{client_url: '{client}', peer_url: '{peer}'}}\n"));
    }
    cli.write("etcdops.yaml", &inventory);
    let https = holes[0].url("https");
    let is_unknown = |words: &[&str]| drop(cli.run(words).code(if words.contains(&"nagios") { 3 } else { 12 }));
    let all: [&[&str]; 4] = [
        &["health", "--timeout", "3s"],
        &["health", "--timeout", "3s", "-o", "nagios"],
        &["members", "--timeout", "3s"],
        &["health", "--timeout", "3s", "--endpoints", &https],
    ];
    tokio::task::block_in_place(|| {
        std::thread::scope(|scope| {
            for words in all {
                scope.spawn(move || is_unknown(words));
            }
        });
    });
}

#[tokio::test]
async fn member_missing_from_the_inventory_is_reported_and_counted() {
    let etcds = Etcds::start(DEFAULT_VERSION, 2, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let cli = Cli::new();
    let (client, peer) = (etcds.url(0), etcds.peer_url(0));
    cli.write(
        "etcdops.yaml",
        &format!(
            "clusters:\n  c:\n    endpoints: [{client}]\n    ssh: {{local: true}}\n    hosts:\n      e1: {{client_url: '{client}', peer_url: '{peer}'}}\n"
        ),
    );
    let document = |words: &[&str]| -> Value {
        let ran = cli.run(words).code(0);
        serde_json::from_str(&ran.stdout).unwrap()
    };
    let health = document(&["health", "-o", "json"]);
    assert_eq!(health["quorum"]["healthy"], 2, "{health:#}");
    let named = |member: &&Value| member["name"] == "e2";
    let stranger = health["members"].as_array().unwrap().iter().find(named).unwrap();
    assert_eq!((&stranger["status"], &stranger["endpoint"]), (&"healthy".into(), &etcds.url(1).into()));
    let strange = |problem: &&Value| problem["code"] == "member-not-in-inventory";
    let problems: Vec<&Value> = health["problems"].as_array().unwrap().iter().filter(strange).collect();
    let [problem] = problems.as_slice() else { panic!("{health:#}") };
    assert!(problem["text"].as_str().unwrap().starts_with("e2"), "{problem:#}");
    assert!(problem["hint"].as_str().unwrap().contains(&etcds.peer_url(1)), "{problem:#}");

    let members = document(&["members", "-o", "json"]);
    let listed: Vec<&Value> = members["members"].as_array().unwrap().iter().map(|member| &member["name"]).collect();
    assert_eq!(listed, ["e1", "e2"], "{members:#}");
}
