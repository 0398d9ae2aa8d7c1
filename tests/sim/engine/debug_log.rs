//! `debug-log off` if the override and the process disagree, and the timers that a plan reports.

use super::*;

const LONG: Duration = Duration::from_hours(24);

fn world() -> (World, ClusterConfig) {
    World::of("3.5.35".parse().unwrap(), 3).build()
}

/// `debug-log off` on all, to its end; how often each member was started by it.
fn off(world: &World, cluster: &ClusterConfig) -> [u32; 3] {
    let starts = || ["etcd-1", "etcd-2", "etcd-3"].map(|host| world.start_count(host));
    let before = starts();
    let plan = planned(world, cluster, "debug-log-off", &restart_all()).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let ending = carried_out(world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
    let end = world.state_summary();
    assert!(!end.contains("debug-log"), "an override or a lease is left: {end}");
    let after = starts();
    std::array::from_fn(|place| after[place] - before[place])
}

#[test]
fn off_restarts_a_member_that_still_runs_with_a_removed_override() {
    let (world, cluster) = world();
    world.enable_debug_log("etcd-2", LONG);
    world.drop_debug_log_override("etcd-2");
    assert!(world.is_debug_logging("etcd-2"), "its host's timer waits");
    assert_eq!(off(&world, &cluster), [0, 1, 0]);
    assert!(!world.is_debug_logging("etcd-2"));
    assert_eq!(off(&world, &cluster), [0, 0, 0], "there is nothing left to do");
}

#[test]
fn off_finishes_a_run_that_was_abandoned_before_its_restart() {
    let (whole, cluster) = world();
    whole.enable_debug_log("etcd-2", LONG);
    let plan = planned(&whole, &cluster, "debug-log-off", &restart_all()).unwrap();
    let left_so = (1..200).find_map(|most| {
        let world = whole.fork();
        let ended = carried_out(&world, &plan, &KeptJournal::until(most)).is_some();
        assert!(!ended, "never killed between the two");
        world.clear_kill();
        let between = !world.state_summary().contains("debug-log") && world.is_debug_logging("etcd-2");
        between.then_some(world)
    });
    let world = left_so.unwrap();
    world.abandon(&plan.run);
    assert_eq!(off(&world, &cluster), [0, 1, 0]);
    assert!(!world.is_debug_logging("etcd-2"));
}

#[test]
fn off_resets_a_level_that_is_no_longer_in_the_log() {
    let (world, cluster) = World::of("3.4.23".parse().unwrap(), 3).build();
    world.enable_debug_log("etcd-2", LONG);
    world.advance(Duration::from_hours(1));
    assert_eq!(off(&world, &cluster), [0, 0, 0]);
    assert!(!world.is_debug_logging("etcd-2"));
}

#[test]
fn off_keeps_the_level_that_the_unit_configures() {
    const ENV: &str = "/etc/default/etcd";
    let (world, cluster) = world();
    let text = world.read_file("etcd-2", ENV).unwrap();
    world.write_file("etcd-2", ENV, &format!("{text}ETCD_LOG_LEVEL=debug\n"));
    world.enable_debug_log("etcd-2", LONG);
    assert_eq!(off(&world.fork(), &cluster), [0, 1, 0], "with the override");
    world.drop_debug_log_override("etcd-2");
    assert_eq!(off(&world, &cluster), [0, 0, 0], "it runs as its unit says");
    assert!(world.is_debug_logging("etcd-2"));
}

#[test]
fn the_plan_does_not_warn_about_the_timers_that_it_cancels() {
    for version in ["3.4.23", "3.5.35"] {
        let (world, cluster) = World::of(version.parse().unwrap(), 3).build();
        let plan = |name| planned(&world, &cluster, name, &restart_all()).unwrap();
        carried_out(&world, &plan("debug-log-on"), &KeptJournal::until(usize::MAX)).unwrap();
        let timers = |name| plan(name).notes.iter().filter(|note| note.contains("reverts debug-log")).count();
        assert_eq!((timers("restart"), timers("debug-log-off")), (3, 0), "{version}");
    }
}

#[test]
fn plan_notes_a_pending_automatic_revert() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    assert_eq!(plan.notes, Vec::<String>::new());
    world.enable_debug_log("etcd-2", Duration::from_mins(30));
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let [note] = plan.notes.as_slice() else {
        panic!("{:?}", plan.notes);
    };
    assert!(note.starts_with("etcd-2 reverts debug-log automatically at "), "{note}");
}
