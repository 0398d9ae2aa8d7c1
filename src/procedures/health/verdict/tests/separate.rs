//! Members that serve a cluster of their own.

use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::findings::problem::Severity;
use crate::observe::responses::{EndpointResponses, KeyCount, Responses};
use crate::observe::rows::build_evidence;
use crate::observe::sample::{self, assert_contains};
use crate::op::etcd::EndpointStatus;
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, Health, verdict};

fn url(host: u64) -> String {
    format!("http://etcd-{host}:2379")
}

fn cluster(hosts: u64) -> ClusterConfig {
    let mut cluster = crate::cluster::inventory::ClusterEntry::empty("c").config;
    cluster.hosts = (1..=hosts)
        .map(|number| Host {
            client_url: Some(url(number)),
            peer_url: Some(format!("http://etcd-{number}:2380")),
            ..Host::named(&format!("etcd-{number}"))
        })
        .collect();
    cluster
}

/// The member `id` on this host.
fn member(id: u64, host: u64) -> Member {
    Member { id: Id(id), ..sample::member(host) }
}

/// The response of member `id` of a cluster on a host, with this number of keys.
fn member_responses(host: u64, (cluster_id, id): (u64, u64), members: &[Member], keys: u64) -> EndpointResponses {
    let status = EndpointStatus {
        member_id: id,
        cluster_id,
        leader: Some(members[0].id),
        revision: keys + 1,
        errors: Some(Vec::new()),
        version: "3.5.35".parse().ok(),
        ..EndpointStatus::default()
    };
    EndpointResponses {
        status: Some(Ok((status, 1.0))),
        members: Some(Ok((Id(cluster_id), members.to_vec().into()))),
        read: Some(Ok(crate::op::EtcdResponse::Read {
            cluster_id: Id(cluster_id),
            revision: keys + 1,
            auth_disabled: false,
        })),
        keys: Some(KeyCount { keys, revision: keys + 1 }),
        ..EndpointResponses::new(&url(host), true, None)
    }
}

fn judged(cluster: &ClusterConfig, endpoints: Vec<EndpointResponses>) -> Health {
    let responses = Responses { endpoints, ..Responses::default() };
    let around = Circumstances { now: "2026-11-20T12:00:00Z".parse().unwrap(), inventory: true, voters: None };
    verdict(&build_evidence(cluster, responses), cluster, around)
}

fn only(health: &Health) -> (&str, Vec<String>) {
    assert_eq!(health.problems().len(), 1, "{:#?}", health.problems());
    let problem = health.report.problems().next().unwrap();
    (&problem.text, problem.hint.lines().map(|line| line.to_string()).collect())
}

/// Members 1 to 3 on their hosts.
fn three() -> Vec<Member> {
    (1..=3).map(|number| member(number, number)).collect()
}

#[test]
fn a_member_that_was_restored_alone_is_one_line_with_its_cure() {
    let members = three();
    let ours = |host| member_responses(host, (7, host), &members, 20);
    let alone = member_responses(3, (9, 30), &[member(30, 3)], 21);
    let health = judged(&cluster(3), vec![ours(1), ours(2), alone]);
    let (text, hint) = only(&health);
    assert_contains(text, "etcd-3 has become a separate cluster (21 keys, revision 22)");
    assert_eq!(hint[0], "etcdops replace-member etcd-3");
    assert_eq!((health.verdict, health.problems()[0].severity), (ClusterVerdict::Degraded, Severity::Critical));
    assert_eq!((health.quorum.voters, health.quorum.healthy), (3, 2));
    assert_eq!(health.state(), "split: etcd-3 on its own");
}

#[test]
fn an_empty_cluster_started_by_a_package_on_a_spare_host_is_a_warning() {
    let members = three();
    let ours = |host| member_responses(host, (7, host), &members, 20);
    let spare = EndpointResponses { configured: false, ..member_responses(4, (9, 40), &[member(40, 4)], 0) };
    let health = judged(&cluster(4), vec![ours(1), ours(2), ours(3), spare]);
    let (text, hint) = only(&health);
    assert!(text.contains("etcd-4 runs a separate cluster (0 keys"), "{text}");
    assert_eq!(hint, ["etcdops stop etcd-4", "etcdops add-member etcd-4"]);
    assert_eq!((health.verdict, health.problems()[0].severity), (ClusterVerdict::Healthy, Severity::Warning));
}

#[test]
fn three_clusters_of_one_with_the_same_ids_are_three() {
    let one = |host: u64, keys| member_responses(host, (7, 1), &[member(1, host)], keys);
    let health = judged(&cluster(3), vec![one(1, 1), one(2, 5), one(3, 1)]);
    let (text, hint) = only(&health);
    assert!(text.starts_with("The cluster is split into 3 single-member clusters: etcd-2 (5 keys"), "{text}");
    assert_eq!(
        hint[..4],
        [
            "etcdops stop etcd-1 etcd-3",
            "etcdops update-member etcd-2 --peer-url http://etcd-2:2380",
            "etcdops add-member etcd-1",
            "etcdops add-member etcd-3",
        ]
    );
    assert_eq!((health.verdict, health.state().as_str()), (ClusterVerdict::Degraded, "split into 3 clusters of one"));
}

#[test]
fn member_with_two_endpoints_counts_once() {
    let mut cluster = cluster(1);
    cluster.hosts[0].client_url = Some(url(1));
    let started = |host, started| EndpointResponses {
        started: Some(started),
        ..member_responses(host, (7, 1), &[member(1, 1)], 5)
    };
    let balanced = judged(&cluster, vec![started(1, 1000.0), started(2, 1000.01)]);
    assert_ne!(balanced.state(), "split into 2 clusters of one");
    // The same name and URLs, as installed by a package, and yet another process.
    let split = judged(&cluster, vec![started(1, 1000.0), started(2, 1500.0)]);
    assert_eq!(split.state(), "split into 2 clusters of one");
}
