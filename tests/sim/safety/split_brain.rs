//! Applies the kills and faults of the sweep to `stop --fence`. It starts from a split brain, which the sweep itself
//! treats as a violation.

use std::time::Duration;

use crate::world::World;
use etcdops::engine::event::RunOutcome;
use etcdops::engine::plan::types::Plan;
use serde_json::json;

use super::cases::CHANGE_FAULTS;
use super::harness::{Interruption, MemoryJournal, auto_confirm, is_done, run_observed, run_or_resume};
use super::members::plan;

const SIDES: [&[&str]; 2] = [&["etcd-1", "etcd-2"], &["etcd-3"]];

/// A cluster whose member etcd-3 has forced a new cluster, and the plan that fences one side.
fn prepare_split_brain(fenced: &[&str]) -> (World, Plan) {
    let (world, cluster) = World::of("3.6.16".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    world.isolate_permanently("etcd-3");
    world.configure_force_new_cluster("etcd-3", true);
    world.stop_etcd("etcd-3");
    world.start_etcd("etcd-3");
    world.configure_force_new_cluster("etcd-3", false);
    world.advance(Duration::from_secs(30));

    let plan = plan(&world, &cluster, "stop", json!({ "hosts": fenced, "fence": true })).unwrap();
    (world, plan)
}

/// Resumes the run, and checks that only the named side is stopped and fenced.
#[track_caller]
fn resume_and_check(world: &World, plan: &Plan, fenced: &[&str], journal: &MemoryJournal, case: &str) {
    let result = run_or_resume(world, &auto_confirm(plan), journal, Interruption::None);
    assert!(is_done(result.as_ref()), "{fenced:?}, {case}: {result:?}\n{}", journal.text());
    assert_fenced(world, fenced, case);
}

#[track_caller]
fn assert_fenced(world: &World, fenced: &[&str], case: &str) {
    let state = world.state_summary();
    for host in SIDES.concat() {
        let line = state.lines().find(|line| line.starts_with(&format!("{host}: "))).unwrap();
        let is_fenced = fenced.contains(&host);
        let expected = [format!("runs={}", !is_fenced), format!("enabled={} fenced={is_fenced}", !is_fenced)];
        assert!(expected.iter().all(|part| line.contains(part)), "{fenced:?}, {case}: {line}");
        assert!(world.revision_on(host) > 0, "{fenced:?}, {case}: {host} has lost its data");
    }
}

#[test]
fn a_side_is_fenced_after_a_kill_at_every_record() {
    for fenced in SIDES {
        let (world, plan) = prepare_split_brain(fenced);
        let full_journal = MemoryJournal::default();
        let (result, _, checkpoints) = run_observed(&world, &auto_confirm(&plan), &full_journal);
        assert!(is_done(result.as_ref()), "{result:?}");
        assert_fenced(&world, fenced, "undisturbed");

        for (position, checkpoint) in checkpoints.iter().enumerate().skip(1) {
            let world = checkpoint.world.fork();
            resume_and_check(
                &world,
                &plan,
                fenced,
                &full_journal.prefix(position),
                &format!("killed at record {position}"),
            );
            assert_eq!(world.markers(), Vec::<String>::new());
        }
    }
}

#[test]
fn a_side_is_fenced_after_every_fault_at_every_change() {
    for fenced in SIDES {
        let (initial_world, plan) = prepare_split_brain(fenced);
        let undisturbed = initial_world.fork();
        run_or_resume(&undisturbed, &auto_confirm(&plan), &MemoryJournal::default(), Interruption::None);

        for change in initial_world.change_count() + 1..=undisturbed.change_count() {
            for (when, fault) in CHANGE_FAULTS {
                let world = initial_world.fork();
                let mut journal = MemoryJournal::default();
                let case = format!("{fault:?} {when:?} change {change}");
                world.inject(change, when, fault);
                let result = run_or_resume(&world, &auto_confirm(&plan), &journal, Interruption::None);

                world.clear_kill();
                world.heal_all();
                world.advance(Duration::from_secs(30));

                if is_done(result.as_ref()) {
                    assert_fenced(&world, fenced, &case);
                    continue;
                }
                if result.is_some_and(|result| result.outcome == RunOutcome::Refused) {
                    assert_fenced(&world, &[], &case);
                    world.abandon(&plan.run);
                    journal = MemoryJournal::default();
                }
                resume_and_check(&world, &plan, fenced, &journal, &case);
            }
        }
    }
}
