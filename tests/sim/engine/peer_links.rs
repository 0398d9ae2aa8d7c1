//! Broken peer links in the simulated world: `health` names them, and no run turns them into an outage.

use super::*;
use etcdops::findings::Report;
use etcdops::findings::problem::Code;
use etcdops::observe::Depth;
use etcdops::procedures::health::examine::{self, examine};

fn world() -> (World, ClusterConfig) {
    World::of("3.5.35".parse().unwrap(), 3).build()
}

/// The leader, then the two followers.
fn roles(world: &World) -> [String; 3] {
    let leader = world.leader().unwrap();
    let mut hosts = ["etcd-1", "etcd-2", "etcd-3"].map(str::to_owned);
    hosts.sort_by_key(|host| *host != leader);
    hosts
}

fn report(world: &World, cluster: &ClusterConfig) -> Report {
    let request = examine::Request::new(Span(Duration::from_secs(10)), Depth::Thorough);
    world.drive(examine(cluster, world, request)).unwrap().health.report
}

fn codes(report: &Report) -> Vec<Code> {
    report.problems().map(|problem| problem.code).collect()
}

fn on(host: &str) -> BTreeMap<String, Value> {
    BTreeMap::from([("hosts".to_owned(), json!(host))])
}

#[test]
fn third_member_is_not_stopped_if_the_other_two_cannot_connect() {
    for only_new_connections in [false, true] {
        let (world, cluster) = world();
        let [leader, one, other] = roles(&world);
        if only_new_connections {
            world.block_new_connections(&one, &other);
            world.block_new_connections(&other, &one);
        } else {
            world.partition_hosts(&one, &other);
        }
        let report = report(&world, &cluster);
        assert_eq!(codes(&report), [Code::PeerLinkDown]);
        assert_eq!(report.links.tolerance(&[&leader, &one, &other], 2).at_most, 0);
        for runbook in ["stop", "restart", "reboot"] {
            let Err(refusals) = planned(&world, &cluster, runbook, &on(&leader)) else {
                panic!("{runbook} is planned")
            };
            assert!(format!("{refusals:?}").contains("cannot reach each other"), "{runbook}: {refusals:#?}");
        }
        assert_eq!(world.change_count(), 0);
        assert!(planned(&world, &cluster, "stop", &on(&one)).is_ok(), "the other two keep the quorum");
    }
}

#[test]
fn a_link_that_fails_in_one_direction_allows_only_changes_to_its_ends() {
    let (world, cluster) = world();
    let [leader, one, other] = roles(&world);
    world.block_new_connections(&one, &other);
    let remove =
        |host: &str| planned(&world, &cluster, "remove-member", &BTreeMap::from([("member".to_owned(), json!(host))]));
    for refused in [remove(&leader), planned(&world, &cluster, "restart", &on(&leader))] {
        let refusals = refused.map(|plan| plan.title).unwrap_err();
        assert!(refusals[0].reason.contains(&format!("{one} cannot reach {other}")), "{refusals:#?}");
    }
    for end in [&one, &other] {
        assert!(remove(end).is_ok() && planned(&world, &cluster, "restart", &on(end)).is_ok(), "{end}");
    }
}

#[test]
fn a_member_without_a_host_causes_a_warning_and_no_refusal() {
    let (world, mut cluster) = world();
    cluster.hosts.retain(|host| host.name != "etcd-3");
    let plan = planned(&world, &cluster, "restart", &on("etcd-1")).unwrap();
    assert!(plan.summary.warnings.iter().any(|text| text.starts_with("Not checked: peer")), "{:#?}", plan.summary);
    assert_eq!(carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap().outcome, RunOutcome::Done);
}

#[test]
fn a_cut_link_is_the_only_reported_cause_of_a_member_without_a_leader() {
    let (world, cluster) = world();
    let [_, one, _] = roles(&world);
    world.isolate_from_peers(&one);
    world.advance(Duration::from_secs(10));
    let report = report(&world, &cluster);
    assert_eq!(codes(&report), [Code::PeerLinkDown], "{report:#?}");
    assert!(report.problems().all(|problem| problem.text.contains("without a leader")), "{report:#?}");
}

#[test]
fn member_that_depends_on_established_connections_is_not_restarted() {
    let (world, cluster) = world();
    let [leader, one, other] = roles(&world);
    for peer in [&leader, &other] {
        world.block_new_connections(&one, peer);
        world.block_new_connections(peer, &one);
    }
    assert_eq!(codes(&report(&world, &cluster)), [Code::MemberIsolated]);
    assert!(planned(&world, &cluster, "restart", &on(&one)).is_err());
}

#[test]
fn a_rolling_restart_stops_at_a_member_that_the_others_cannot_reach() {
    let (world, cluster) = world();
    let [leader, first, second] = roles(&world);
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    world.block_new_connections(&leader, &first);
    let starts = || [&leader, &first, &second].map(|host| world.start_count(host));
    let before = starts();
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(&world, &plan, &kept).unwrap();
    assert_ne!(ending.outcome, RunOutcome::Done);
    assert_eq!(starts(), [before[0], before[1] + 1, before[2]]);
    let events = format!("{:?}", kept.events.lock().unwrap());
    assert!(events.contains(&format!("{leader} cannot reach {first} at http://{first}:2380")), "{events}");
    world.heal_all();
    assert_eq!(carried_out(&world, &plan, &kept).unwrap().outcome, RunOutcome::Done);
}

#[test]
fn stopped_member_does_not_delay_the_start_of_another() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 5).build();
    world.stop_etcd("etcd-4");
    world.stop_etcd("etcd-5");
    world.advance(Duration::from_secs(10));
    assert!(!codes(&report(&world, &cluster)).contains(&Code::PeerLinkDown));
    let plan = planned(&world, &cluster, "start", &on("etcd-4")).unwrap();
    assert_eq!(carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap().outcome, RunOutcome::Done);
}
