//! Queries add no entries to etcd's Raft log.

use std::time::Duration;

use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::observe::{Depth, execute_query, observe_with_evidence};
use etcdops::op::{
    Call, CallTarget, EtcdOp, EtcdResponse, HttpRequest, NoProgress, Observation, Query, Reply, RequestKind,
};
use etcdops::transport::Transport;

use super::{all_healthy, cluster_of, transport, until};
use crate::support::cli::Cli;
use crate::support::etcd::Etcds;

const TIMEOUT: Span = Span(Duration::from_secs(5));

async fn ask(transport: &dyn Transport, to: CallTarget) -> Reply {
    let call = Call { to, timeout: TIMEOUT };
    transport.perform(&call, &NoProgress).await.unwrap()
}

async fn get(cluster: &ClusterConfig, path: &str) -> String {
    let request = HttpRequest {
        kind: RequestKind::Plain,
        method: "GET".to_owned(),
        url: format!("{}{path}", cluster.endpoints[0]),
        body: None,
        cluster_tls: false,
        change: false,
    };
    match ask(&transport(cluster, None), CallTarget::Http(request)).await {
        Reply::Http(response) => response.body,
        other => panic!("{other:?}"),
    }
}

/// The end of the log.
async fn index(cluster: &ClusterConfig) -> u64 {
    let endpoint = cluster.endpoints[0].clone();
    let op = EtcdOp::Status;
    match ask(&transport(cluster, None), CallTarget::Etcd { endpoint, op }).await {
        Reply::Etcd(EtcdResponse::Status(status)) => status.raft_index,
        other => panic!("{other:?}"),
    }
}

/// Waits until etcd has written of itself what it writes after its first start: its name, then the version of the cluster.
async fn at_rest(cluster: &ClusterConfig) -> u64 {
    until(cluster, "healthy", all_healthy).await;
    let end = std::time::Instant::now() + Duration::from_secs(30);
    while get(cluster, "/version").await.contains("not_decided") {
        assert!(std::time::Instant::now() < end, "the cluster's version is not decided");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    index(cluster).await
}

async fn query_everywhere(cluster: &ClusterConfig) {
    let transport = transport(cluster, None);
    for depth in [Depth::Brief, Depth::Thorough] {
        for _ in 0..5 {
            let evidence = observe_with_evidence(cluster, &transport, TIMEOUT, depth).await;
            assert!(evidence.observed.quorum_verified);
        }
    }
    for _ in 0..3 {
        let hashes = execute_query(&Query::Hashes { revision: 0 }, cluster, &transport, TIMEOUT).await;
        assert!(
            matches!(&hashes, Observation::Hashes(all) if all.iter().all(|(_, store)| store.is_ok())),
            "{hashes:?}"
        );
    }
}

/// One member: elections, which write by themselves, cannot disturb.
#[tokio::test]
async fn queries_add_no_raft_entries_on_any_version() {
    let versions = [("3.3.25", true), ("3.4.23", true), ("3.5.35", false), ("3.7.3", false)];
    let all: Vec<Etcds> = versions.iter().map(|(version, _)| Etcds::start(version, 1, false, &[])).collect();
    let cli = Cli::new();
    for ((version, asking_writes), etcds) in versions.iter().zip(&all) {
        let cluster = cluster_of(etcds);
        let before = at_rest(&cluster).await;
        query_everywhere(&cluster).await;
        assert_eq!(index(&cluster).await, before, "{version}: a look wrote to the log");
        for words in [
            &["health"][..],
            &["health", "-v", "-o", "json"],
            &["members", "-o", "json"],
            &["health", "-o", "nagios"],
            &["members"],
        ] {
            let endpoints = ["--endpoints", &cluster.endpoints[0]];
            let _ = cli.run(words.iter().chain(&endpoints)).code(0);
        }
        assert_eq!(index(&cluster).await, before, "{version}: a command wrote to the log");

        // Requests that a look must not send, and the traces that a write would leave.
        get(&cluster, "/health").await;
        let asked = index(&cluster).await;
        assert_eq!(asked > before, *asking_writes, "{version}: GET /health");
        etcds.control(0, &["alarm", "list"]);
        assert!(index(&cluster).await > asked, "{version}: an alarm list is a write");
    }
}
