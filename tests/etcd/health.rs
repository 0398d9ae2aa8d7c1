//! Looking at real etcd processes, and at things that are none.

mod auth;
mod causes;
mod codes;
mod data;
mod debug_log;
mod discovery;
mod document;
mod fleet;
mod hashes;
mod hung_store;
mod inventory;
mod leases;
mod monitoring;
mod not_checked;
mod proxy;
mod read_only;
mod stalled_member;
mod widths;

use std::time::{Duration, Instant};

use etcdops::base::duration::Span;
use etcdops::cluster::host::{ClusterConfig, TlsFiles};
use etcdops::cluster::observed::{CauseKind, MemberHealth, MemberState, Observed, Role};
use etcdops::connect::RealTransport;
use etcdops::observe::{Depth, Evidence, observe_with_evidence};
use etcdops::op::{Call, CallTarget, EtcdOp, EtcdResponse, NoProgress, Reply};
use etcdops::procedures::health::verdict::{Circumstances, ClusterVerdict, Health, verdict};
use etcdops::transport::Transport;
use etcdops::transport::etcd::Credentials;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, Port};

pub fn configured(endpoints: Vec<String>, tls: TlsFiles) -> ClusterConfig {
    ClusterConfig { endpoints, tls, ..etcdops::cluster::inventory::ClusterEntry::empty("test").config }
}

pub fn cluster_of(etcds: &Etcds) -> ClusterConfig {
    let tls = etcds.ca.as_ref().map_or_else(TlsFiles::default, |ca| {
        let (cert, key) = ca.client();
        TlsFiles { ca: Some(ca.certificate.clone()), cert: Some(cert), key: Some(key), ..TlsFiles::default() }
    });
    configured(etcds.urls(), tls)
}

pub fn transport(cluster: &ClusterConfig, credentials: Option<Credentials>) -> RealTransport {
    RealTransport::new(cluster, credentials, None).unwrap()
}

/// Looks once, with a fresh transport.
pub async fn query(cluster: &ClusterConfig, timeout: Span) -> Evidence {
    observe_with_evidence(cluster, &transport(cluster, None), timeout, Depth::Thorough).await
}

/// Looks until what is seen is as wanted.
pub async fn until(cluster: &ClusterConfig, what: &str, wanted: impl Fn(&Observed) -> bool) -> Observed {
    let transport = transport(cluster, None);
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let observed = observe_with_evidence(cluster, &transport, Span::seconds(5), Depth::Brief).await.observed;
        if wanted(&observed) {
            return observed;
        }
        assert!(Instant::now() < end, "{what}: {observed:#?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub fn all_healthy(observed: &Observed) -> bool {
    observed.quorum_verified
        && observed.leader.is_some()
        && observed.members.iter().all(|state| state.standing == MemberHealth::Healthy)
}

fn judged(evidence: &Evidence, cluster: &ClusterConfig) -> Health {
    let around = Circumstances { now: etcdops::base::clock::now(), inventory: false, voters: None };
    verdict(evidence, cluster, around)
}

fn row<'a>(evidence: &'a Evidence, name: &str) -> &'a MemberState {
    let named = |state: &&MemberState| state.member.as_ref().is_some_and(|member| member.name == name);
    evidence.observed.members.iter().find(named).unwrap()
}

fn cause(state: &MemberState) -> (CauseKind, &str) {
    let cause = state.cause.as_ref().unwrap();
    (cause.kind, &cause.message)
}

#[tokio::test]
async fn three_tls_members_are_discovered_from_one_endpoint() {
    let etcds = Etcds::start(DEFAULT_VERSION, 3, true, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    // One endpoint is enough to find the others.
    let mut one = cluster.clone();
    one.endpoints.truncate(1);
    // Waiting for this timeout would exceed the time limit of the test.
    let evidence = query(&one, Span::seconds(3600)).await;
    let health = judged(&evidence, &one);
    assert_eq!(health.verdict, ClusterVerdict::Healthy, "{health:#?}");
    assert_eq!(health.problems(), [], "nothing to say");
    assert_eq!(health.quorum.tolerates, 1);
    for state in &evidence.observed.members {
        assert_eq!(state.version, Some(DEFAULT_VERSION.parse().unwrap()));
        assert!(state.certificate_not_after.is_some());
        assert_eq!(state.db_quota, None, "3.5 does not report it");
        assert_eq!(state.alarms, Some(Vec::new()));
    }
}

#[tokio::test]
async fn fields_that_etcd_3_3_lacks_are_null() {
    let etcds = Etcds::start("3.3.25", 1, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let evidence = query(&cluster, Span::seconds(10)).await;
    let state = row(&evidence, "e1");
    assert_eq!((state.alarms.clone(), state.db_size_in_use, state.raft_applied_index), (None, None, None));
    assert_eq!((evidence.v2.api.is_enabled(), evidence.v2.describe()), (true, None));
    etcds_put_old(&etcds);
    assert_eq!(query(&cluster, Span::seconds(10)).await.v2.describe().unwrap(), "has v2 data (/old)");
    let nobody = Port::take();
    let mut dead_first = cluster.clone();
    let url = format!("http://127.0.0.1:{}", nobody.number);
    dead_first.endpoints.insert(0, url);
    let evidence = query(&dead_first, Span::seconds(10)).await;
    assert_eq!(evidence.v2.describe().unwrap(), "has v2 data (/old)", "the next one is asked");
}

/// A key in the v2 store.
fn etcds_put_old(etcds: &Etcds) {
    let mut stream = std::net::TcpStream::connect(("127.0.0.1", etcds.nodes[0].client.number)).unwrap();
    std::io::Write::write_all(
        &mut stream,
        b"PUT /v2/keys/old HTTP/1.1\r\nhost: e\r\ncontent-type: application/x-www-form-urlencoded\r\ncontent-length: 7\r\nconnection: close\r\n\r\nvalue=1",
    )
    .unwrap();
    let mut response = String::new();
    std::io::Read::read_to_string(&mut stream, &mut response).unwrap();
    assert!(response.contains("201"), "{response}");
}

#[tokio::test]
async fn frozen_member_times_out_and_is_listed_as_unreachable() {
    let etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    etcds.freeze(1);
    until(&cluster, "the others go on", |observed| observed.quorum_verified).await;
    let evidence = query(&cluster, Span::seconds(3)).await;
    let health = judged(&evidence, &cluster);
    assert_eq!(health.verdict, ClusterVerdict::Degraded, "{health:#?}");
    let state = row(&evidence, "e2");
    assert_eq!(state.standing, MemberHealth::Unreachable);
    assert_eq!(cause(state).0, CauseKind::Timeout);
    assert!(evidence.stalled_endpoints.is_empty(), "a frozen process does not wait for quorum");
    etcds.thaw(1);
}

#[tokio::test]
async fn unstarted_member_and_learner_are_listed_with_their_roles() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    let mut cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let index = etcds.prepare("e2");
    let peer = etcds.peer_url(index);
    etcds.control(0, &["member", "add", "e2", "--learner", "--peer-urls", &peer]);
    let evidence = query(&cluster, Span::seconds(5)).await;
    let unstarted = evidence.observed.members.iter().find(|state| state.role == Some(Role::Unstarted));
    assert!(cause(unstarted.unwrap()).1.contains("never started"));
    assert_eq!(judged(&evidence, &cluster).quorum.voters, 1, "a learner is no voter");

    etcds.start_again(index);
    cluster.endpoints.truncate(1);
    let observed = until(&cluster, "the learner answers", all_healthy).await;
    let roles: Vec<_> = observed.members.iter().map(|state| state.role).collect();
    assert_eq!(roles, [Some(Role::Leader), Some(Role::Learner)]);
}

#[tokio::test]
async fn full_database_is_reported_as_a_nospace_alarm() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &["--quota-backend-bytes=200000"]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let value = "x".repeat(50_000);
    let mut puts = 0;
    while etcds.etcdctl(0, &["put", "big", &value]).status.success() {
        puts += 1;
        assert!(puts < 50, "the quota is never reached");
    }
    let evidence = query(&cluster, Span::seconds(5)).await;
    assert_eq!(row(&evidence, "e1").alarms, Some(vec!["NOSPACE".to_owned()]));
    let health = judged(&evidence, &cluster);
    assert_eq!(health.verdict, ClusterVerdict::Degraded);
    assert!(health.problems()[0].text.contains("refuses all writes"), "{health:#?}");
}

#[tokio::test]
async fn snapshot_is_intact_private_and_has_its_digests() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, true, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    etcds.control(0, &["put", "a", "b"]);
    let path = etcds.path("snapshot.db");
    let call = Call {
        to: CallTarget::Etcd {
            endpoint: etcds.url(0),
            op: EtcdOp::Snapshot { path: path.to_string_lossy().into_owned() },
        },
        timeout: Span::seconds(20),
    };
    let reply = transport(&cluster, None).perform(&call, &NoProgress).await.unwrap();
    let Reply::Etcd(EtcdResponse::Snapshot { bytes, sha256, blake3: known, revision }) = reply else {
        panic!("{reply:?}")
    };
    let content = std::fs::read(&path).unwrap();
    assert_eq!((content.len() as u64, content.len() % 512, revision), (bytes, 32, 2));
    assert_eq!(etcdops::base::hash::sha256_hex(&content), sha256);
    assert_eq!(blake3::hash(&content).to_hex().as_str(), known);
    let mode = std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(&path).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    assert!(!etcds.path("snapshot.db.part").exists());
}

#[tokio::test]
async fn the_commands_print_documents_and_their_exit_codes() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 3, true, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let cli = Cli::new();
    let endpoints = etcds.urls().join(",");
    let ca = etcds.ca.as_ref().unwrap();
    let (cert, key) = ca.client();
    let path = |path: &std::path::Path| path.to_string_lossy().into_owned();
    let files = [path(&ca.certificate), path(&cert), path(&key)];
    let run = |arguments: &[&str]| {
        let all = [
            "--endpoints",
            &endpoints,
            "--cacert",
            &files[0],
            "--cert",
            &files[1],
            "--key",
            &files[2],
            "--timeout",
            "5s",
        ];
        cli.run(arguments.iter().copied().chain(all))
    };
    let healthy = run(&["health", "-o", "json"]).code(0);
    let document: serde_json::Value = serde_json::from_str(&healthy.stdout).unwrap();
    assert_eq!(document["schema"], "etcdops/health/v1");
    assert_eq!((&document["verdict"], &document["quorum"]["tolerates"]), (&"healthy".into(), &1.into()));
    assert_eq!(document["members"].as_array().unwrap().len(), 3);
    assert!(document["members"][0]["id"].is_string());
    run(&["health"]).code(0).stdout_contains(&["is healthy: 3 of 3 members up, can lose 1", "e1", "leader"]);
    run(&["health", "-o", "nagios"]).code(0).stdout_contains(&["ETCD OK - ", " | voters=3"]);
    run(&["members", "-o", "json"]).code(0).stdout_contains(&["etcdops/members/v1", "peer_urls"]);

    etcds.kill(2);
    until(&cluster, "two go on", |observed| observed.quorum_verified && observed.leader.is_some()).await;
    run(&["health"]).code(10).stdout_contains(&["degraded: 2 of 3", "e3 is unreachable", "connection refused"]);
    run(&["health", "-o", "nagios"]).code(1).stdout_contains(&["ETCD WARNING - "]);
    etcds.kill(1);
    until(&cluster, "no leader", |observed| observed.leader.is_none()).await;
    run(&["health"]).code(11).stdout_contains(&[
        "has no quorum: 1 of 3 members up, 2 needed",
        "Quorum is lost",
        " recover",
    ]);
    run(&["health", "-o", "nagios"]).code(2).stdout_contains(&["ETCD CRITICAL - "]);
    run(&["members"]).code(0).stdout_contains(&["e1", "e2", "e3"]);
    etcds.kill(0);
    run(&["health"]).code(12).stdout_contains(&["unknown"]);
    run(&["members"]).code(12);
}
