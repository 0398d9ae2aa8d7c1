//! `start`, `stop` and `restart` handle one host at a time, and finish it before the next. The leader goes last, after
//! it has transferred leadership.

use std::time::Duration;

use crate::world::World;
use etcdops::cluster::version::Version;
use etcdops::engine::event::{CallEnd, EventKind};
use serde_json::json;

use super::harness::{MemoryJournal, auto_confirm, is_done, run_observed};
use super::members::plan;

const VERSIONS: [Version; 3] = [Version::new(3, 3, 25), Version::new(3, 5, 35), Version::new(3, 7, 3)];

/// A host, and the world just before the step runs on it.
struct Turn {
    host: String,
    world: World,
}

impl Turn {
    /// Asserts the number of healthy voters, and that the leader is on another host.
    #[track_caller]
    fn assert_cluster_state(&self, healthy: usize, version: Version) {
        let Self { host, world } = self;
        assert_eq!(world.model().healthy_voters(), healthy, "{version}: at the turn of {host}");
        let leader = world.leader();
        assert!(leader.is_some_and(|leader| leader != *host), "{version}: {host} leads");
    }
}

/// Runs the runbook, and lists the hosts of one step in order. Asserts that each call succeeds before the next starts.
fn run_and_list_turns(
    world: &World,
    cluster: &etcdops::cluster::host::ClusterConfig,
    runbook: &str,
    hosts: &[&str],
    step: &str,
) -> Vec<Turn> {
    let plan = plan(world, cluster, runbook, json!({ "hosts": hosts.join(",") })).unwrap();
    let journal = MemoryJournal::default();
    let (result, mismatches, checkpoints) = run_observed(world, &auto_confirm(&plan), &journal);
    assert!(is_done(result.as_ref()) && mismatches.is_empty(), "{result:?} {mismatches:?}\n{}", journal.text());

    let mut found = Vec::new();
    let mut is_in_progress = false;
    let text = journal.text();
    let events = journal.events().clone();

    for (event, checkpoint) in events.iter().zip(checkpoints) {
        match &event.kind {
            EventKind::CallStarted { step: at, host, .. } if at.ends_with(step) => {
                assert!(!is_in_progress, "two calls overlap:\n{text}");
                is_in_progress = true;
                let host = host.clone().unwrap();
                found.push(Turn { host, world: checkpoint.world });
            }
            EventKind::CallEnded { step: at, end, .. } if at.ends_with(step) => {
                assert!(matches!(end, CallEnd::Done { .. }), "{end:?}");
                is_in_progress = false;
            }
            _ => {}
        }
    }
    found
}

fn order(turns: &[Turn]) -> Vec<&str> {
    turns.iter().map(|turn| turn.host.as_str()).collect()
}

/// The followers in their given order, then the leader.
fn leader_last<'a>(hosts: &[&'a str], leader: &str) -> Vec<&'a str> {
    let (leading, mut order): (Vec<&str>, Vec<&str>) = hosts.iter().partition(|host| **host == leader);
    order.extend(leading);
    order
}

#[test]
fn restart_waits_for_each_member_and_takes_the_leader_last() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 3).catch_up(Duration::from_secs(20)).build();
        let leader = world.leader().unwrap();
        let hosts = ["etcd-1", "etcd-2", "etcd-3"];
        let turns = run_and_list_turns(&world, &cluster, "restart", &hosts, "/restart");

        assert_eq!(order(&turns), leader_last(&hosts, &leader), "{version}");
        assert_ne!(order(&turns), hosts, "{version}: the test needs a leader that is not last by name");
        for turn in &turns {
            turn.assert_cluster_state(3, version);
        }
        assert_eq!(hosts.map(|host| world.start_count(host)), [2; 3], "{version}: each host must restart once");
    }
}

#[test]
fn stop_takes_one_member_at_a_time_and_the_leader_last() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 5).build();
        let leader = world.leader().unwrap();
        let hosts = ["etcd-1", "etcd-2"];
        assert!(hosts.contains(&leader.as_str()), "{leader}");
        let turns = run_and_list_turns(&world, &cluster, "stop", &hosts, "/stop");

        assert_eq!(order(&turns), leader_last(&hosts, &leader), "{version}");
        for (index, turn) in turns.iter().enumerate() {
            turn.assert_cluster_state(5 - index, version);
        }
    }
}

#[test]
fn start_takes_one_member_at_a_time_without_waiting_for_quorum() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 3).build();
        world.allow_quorum_loss();
        let hosts = ["etcd-1", "etcd-2", "etcd-3"];
        for host in hosts {
            world.stop_etcd(host);
        }

        let turns = run_and_list_turns(&world, &cluster, "start", &hosts, "start");
        assert_eq!(order(&turns), hosts, "{version}");
        for (index, turn) in turns.iter().enumerate() {
            let started = hosts.map(|host| turn.world.start_count(host) - 1);
            let before = [0, 1, 2].map(|other| u32::from(other < index));
            assert_eq!(started, before, "{version}: when {} is started", turn.host);
        }

        world.advance(Duration::from_secs(30));
        assert_eq!(world.model().healthy_voters(), 3, "{version}");
    }
}

#[test]
fn start_waits_for_each_member_if_the_cluster_has_quorum() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 5).catch_up(Duration::from_secs(20)).build();
        let hosts = ["etcd-4", "etcd-5"];
        for host in hosts {
            world.stop_etcd(host);
        }
        world.advance(Duration::from_secs(30));

        let turns = run_and_list_turns(&world, &cluster, "start", &hosts, "/start");
        assert_eq!(order(&turns), hosts, "{version}");
        for (index, turn) in turns.iter().enumerate() {
            turn.assert_cluster_state(3 + index, version);
        }
    }
}
