//! A member that was started without quorum accepts connections, but never responds.

use etcdops::base::duration::Span;
use etcdops::cluster::host::{Become, ClusterConfig, Host, Shell};
use etcdops::procedures::health::verdict::ClusterVerdict;

use super::{all_healthy, cause, cluster_of, judged, query, row, until};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

fn host(name: &str, client: &str, peer: &str) -> Host {
    Host {
        shell: Shell::Local,
        elevate: Become::None,
        peer_url: Some(peer.to_owned()),
        client_url: Some(client.to_owned()),
        ..Host::named(name)
    }
}

/// The first member starts again while the others are gone.
async fn is_mute(etcds: &mut Etcds, mut cluster: ClusterConfig) {
    let version = etcds.version.clone();
    etcds.kill(0);
    etcds.start_again(0);
    for url in [etcds.peer_url(0), etcds.url(0)] {
        wait_until(&url, || std::net::TcpStream::connect(url.trim_start_matches("http://")).is_ok());
    }
    // A random port number is no default: the inventory names the peer port.
    cluster.hosts = vec![host("h1", &etcds.url(0), &etcds.peer_url(0))];
    let evidence = query(&cluster, Span::seconds(6)).await;
    let health = judged(&evidence, &cluster);
    assert_eq!(health.verdict, ClusterVerdict::NoQuorum, "etcd {version}: {evidence:#?}");
    let url = etcds.url(0);
    let state = evidence.observed.members.iter().find(|state| state.endpoint == url);
    let (_, message) = cause(state.unwrap());
    assert!(message.contains("accepts connections but does not respond"), "etcd {version}: {message}");
}

#[tokio::test]
async fn lost_quorum_is_reported_and_a_restarted_member_stalls() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    etcds.kill(1);
    etcds.kill(2);
    until(&cluster, "no leader", |observed| observed.leader.is_none()).await;
    let evidence = query(&cluster, Span::seconds(10)).await;
    let health = judged(&evidence, &cluster);
    assert_eq!(health.verdict, ClusterVerdict::NoQuorum, "{health:#?}");
    assert!(evidence.observed.member_list_known, "the list needs no quorum");
    assert_eq!(evidence.observed.members.len(), 3);
    assert!(cause(row(&evidence, "e2")).1.contains("connection refused"));
    is_mute(&mut etcds, cluster).await;
}

#[tokio::test]
async fn stalled_member_is_recognized_on_each_version() {
    let all = ["3.4.23", "3.7.3", "3.5.16", "3.5.30", "3.6.16"];
    for version in &all[..if crate::support::soak() { all.len() } else { 2 }] {
        let mut etcds = Etcds::start(version, 2, false, &[]);
        let cluster = cluster_of(&etcds);
        until(&cluster, "healthy", all_healthy).await;
        etcds.kill(1);
        is_mute(&mut etcds, cluster).await;
    }
}
