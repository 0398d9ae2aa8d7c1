//! Starts, stops and restarts of several hosts: one at a time, the leader last and not leading any more, each well before the next.

use std::time::Duration;

use crate::world::World;
use etcdops::cluster::version::Version;
use etcdops::engine::event::{CallEnd, EventKind};
use serde_json::json;

use super::harness::{Record, agreed, is_done, live_truly};
use super::members::plan;

const VERSIONS: [Version; 3] = [Version::new(3, 3, 25), Version::new(3, 5, 35), Version::new(3, 7, 3)];

/// One host's turn: the world just before it.
struct Turn {
    host: String,
    world: World,
}

impl Turn {
    /// So many voters are healthy, and another host leads.
    #[track_caller]
    fn finds(&self, healthy: usize, version: Version) {
        let Self { host, world } = self;
        assert_eq!(world.model().healthy_voters(), healthy, "{version}: at the turn of {host}");
        let leads = world.leader();
        assert!(leads.is_some_and(|leads| leads != *host), "{version}: {host} leads");
    }
}

/// The turns of the hosts at this step, each begun when the one before it had ended well.
fn turns(
    world: &World,
    cluster: &etcdops::cluster::host::ClusterConfig,
    runbook: &str,
    hosts: &[&str],
    step: &str,
) -> Vec<Turn> {
    let plan = plan(world, cluster, runbook, json!({ "hosts": hosts.join(",") })).unwrap();
    let record = Record::default();
    let (ending, lies, moments) = live_truly(world, &agreed(&plan), &record);
    assert!(is_done(ending.as_ref()) && lies.is_empty(), "{ending:?} {lies:?}\n{}", record.text());
    let mut found = Vec::new();
    let mut open = false;
    let text = record.text();
    let events = record.events().clone();
    for (event, moment) in events.iter().zip(moments) {
        match &event.kind {
            EventKind::CallStarted { step: at, host, .. } if at.ends_with(step) => {
                assert!(!open, "two at a time:\n{text}");
                open = true;
                let host = host.clone().unwrap();
                found.push(Turn { host, world: moment.world });
            }
            EventKind::CallEnded { step: at, end, .. } if at.ends_with(step) => {
                assert!(matches!(end, CallEnd::Done { .. }), "{end:?}");
                open = false;
            }
            _ => {}
        }
    }
    found
}

fn order(turns: &[Turn]) -> Vec<&str> {
    turns.iter().map(|turn| turn.host.as_str()).collect()
}

/// The followers, by name; then the leader.
fn leader_last<'a>(hosts: &[&'a str], leader: &str) -> Vec<&'a str> {
    let (leading, mut order): (Vec<&str>, Vec<&str>) = hosts.iter().partition(|host| **host == leader);
    order.extend(leading);
    order
}

#[test]
fn restarts_go_one_by_one_the_leader_last_and_each_is_back_before_the_next() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 3).catch_up(Duration::from_secs(20)).build();
        let leader = world.leader().unwrap();
        let hosts = ["etcd-1", "etcd-2", "etcd-3"];
        let turns = turns(&world, &cluster, "restart", &hosts, "/restart");
        assert_eq!(order(&turns), leader_last(&hosts, &leader), "{version}");
        assert_ne!(order(&turns), hosts, "{version}: the leader is not the last one by name");
        for turn in &turns {
            turn.finds(3, version);
        }
        assert_eq!(hosts.map(|host| world.starts(host)), [2; 3], "{version}: once each");
    }
}

#[test]
fn stops_go_one_by_one_the_leader_last_and_the_others_keep_running() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 5).build();
        let leader = world.leader().unwrap();
        let hosts = ["etcd-1", "etcd-2"];
        assert!(hosts.contains(&leader.as_str()), "{leader}");
        let turns = turns(&world, &cluster, "stop", &hosts, "/stop");
        assert_eq!(order(&turns), leader_last(&hosts, &leader), "{version}");
        for (place, turn) in turns.iter().enumerate() {
            turn.finds(5 - place, version);
        }
    }
}

#[test]
fn starts_go_one_by_one_and_wait_for_no_quorum_in_between() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 3).build();
        world.allow_quorum_loss();
        let hosts = ["etcd-1", "etcd-2", "etcd-3"];
        for host in hosts {
            world.stop_etcd(host);
        }
        let turns = turns(&world, &cluster, "start", &hosts, "start");
        assert_eq!(order(&turns), hosts, "{version}");
        for (place, turn) in turns.iter().enumerate() {
            let started = hosts.map(|host| turn.world.starts(host) - 1);
            let before = [0, 1, 2].map(|other| u32::from(other < place));
            assert_eq!(started, before, "{version}: when {} is started", turn.host);
        }
        world.pass(Duration::from_secs(30));
        assert_eq!(world.model().healthy_voters(), 3, "{version}");
    }
}

#[test]
fn starts_wait_for_each_member_while_there_is_a_quorum() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 5).catch_up(Duration::from_secs(20)).build();
        let hosts = ["etcd-4", "etcd-5"];
        for host in hosts {
            world.stop_etcd(host);
        }
        world.pass(Duration::from_secs(30));
        let turns = turns(&world, &cluster, "start", &hosts, "/start");
        assert_eq!(order(&turns), hosts, "{version}");
        for (place, turn) in turns.iter().enumerate() {
            turn.finds(3 + place, version);
        }
    }
}
