//! The kills and faults of the sweep for `stop --fence`. It starts from two serving sides, which the sweep forbids.

use std::time::Duration;

use crate::world::World;
use etcdops::engine::event::RunOutcome;
use etcdops::engine::plan::types::Plan;
use serde_json::json;

use super::cases::MISHAPS;
use super::harness::{Fate, Record, agreed, is_done, live, live_truly};
use super::members::plan;

const SIDES: [&[&str]; 2] = [&["etcd-1", "etcd-2"], &["etcd-3"]];

/// A cluster whose member etcd-3 has forced a new cluster, and the plan that fences one side.
fn split(fenced: &[&str]) -> (World, Plan) {
    let (world, cluster) = World::of("3.6.16".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    world.wall_off("etcd-3");
    world.configure_force_new_cluster("etcd-3", true);
    world.stop_etcd("etcd-3");
    world.start_etcd("etcd-3");
    world.configure_force_new_cluster("etcd-3", false);
    world.pass(Duration::from_secs(30));
    let plan = plan(&world, &cluster, "stop", json!({ "hosts": fenced, "fence": true })).unwrap();
    (world, plan)
}

/// Resumes the run, and checks that only the named side is stopped and fenced.
#[track_caller]
fn finish(world: &World, (plan, fenced): (&Plan, &[&str]), record: &Record, what: &str) {
    let ending = live(world, &agreed(plan), record, Fate::Peace);
    assert!(is_done(ending.as_ref()), "{fenced:?}, {what}: {ending:?}\n{}", record.text());
    assert_fenced(world, fenced, what);
}

#[track_caller]
fn assert_fenced(world: &World, fenced: &[&str], what: &str) {
    let state = world.essence();
    for host in SIDES.concat() {
        let line = state.lines().find(|line| line.starts_with(&format!("{host}: "))).unwrap();
        let is_fenced = fenced.contains(&host);
        let expected = [format!("runs={}", !is_fenced), format!("enabled={} fenced={is_fenced}", !is_fenced)];
        assert!(expected.iter().all(|part| line.contains(part)), "{fenced:?}, {what}: {line}");
        assert!(world.revision_on(host) > 0, "{fenced:?}, {what}: {host} keeps its data");
    }
}

#[test]
fn a_side_is_fenced_after_a_kill_at_every_record() {
    for fenced in SIDES {
        let ((world, plan), whole) = (split(fenced), Record::default());
        let (ending, _, moments) = live_truly(&world, &agreed(&plan), &whole);
        assert!(is_done(ending.as_ref()), "{ending:?}");
        assert_fenced(&world, fenced, "undisturbed");
        for (most, moment) in moments.iter().enumerate().skip(1) {
            let world = moment.world.fork();
            finish(&world, (&plan, fenced), &whole.first(most), &format!("killed at record {most}"));
            assert_eq!(world.markers(), Vec::<String>::new());
        }
    }
}

#[test]
fn a_side_is_fenced_after_every_fault_at_every_change() {
    for fenced in SIDES {
        let (beginning, plan) = split(fenced);
        let undisturbed = beginning.fork();
        live(&undisturbed, &agreed(&plan), &Record::default(), Fate::Peace);
        for change in beginning.changes() + 1..=undisturbed.changes() {
            for (when, mishap) in MISHAPS {
                let world = beginning.fork();
                let mut record = Record::default();
                let what = format!("{mishap:?} {when:?} change {change}");
                world.inject(change, when, mishap);
                let ending = live(&world, &agreed(&plan), &record, Fate::Peace);
                world.revive();
                world.heal_all();
                world.pass(Duration::from_secs(30));
                if is_done(ending.as_ref()) {
                    assert_fenced(&world, fenced, &what);
                    continue;
                }
                if ending.is_some_and(|ending| ending.outcome == RunOutcome::Refused) {
                    assert_fenced(&world, &[], &what);
                    world.abandon(&plan.run);
                    record = Record::default();
                }
                finish(&world, (&plan, fenced), &record, &what);
            }
        }
    }
}
