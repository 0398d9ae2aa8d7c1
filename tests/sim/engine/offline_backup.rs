//! Offline backups: their age, and the state in which they leave etcd.

use super::*;

#[test]
fn backup_is_dated_by_its_copy_and_not_by_its_fetch() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let host = BTreeMap::from([("host".to_owned(), json!("etcd-1"))]);
    let plan = planned(&world, &cluster, "backup-offline", &host).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let taken = |world: &World| {
        let mut taken = None;
        world.change_backups(|all| taken = all.first().map(|backup| backup.manifest.taken));
        taken.unwrap()
    };
    let mut backup = KeptJournal::until(usize::MAX);
    let at_once = world.fork();
    carried_out(&at_once, &plan, &backup).unwrap();
    let copied =
        |record: &Record| matches!(&record.kind, EventKind::StepEnded { step, .. } if step == "host_work/stopped/take");
    backup.most = backup.events.lock().unwrap().iter().position(copied).unwrap() + 1;
    backup.events = Arc::default();
    assert!(carried_out(&world, &plan, &backup).is_none(), "killed after the copy");
    world.clear_kill();
    world.advance(Duration::from_hours(6));
    backup.most = usize::MAX;
    let ending = carried_out(&world, &plan, &backup).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(taken(&world), taken(&at_once));
}

#[test]
fn an_offline_backup_is_kept_if_the_member_does_not_recover() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let host = BTreeMap::from([("host".to_owned(), json!("etcd-1"))]);
    let plan = planned(&world, &cluster, "backup-offline", &host).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let started = |kind: &EventKind| match kind {
        EventKind::StepEnded { step, .. } => {
            plan.calls().any(|(planned, call)| planned.path == *step && call.action.name == "service.start")
        }
        _ => false,
    };
    let backup = killed_behind(&world, &plan, started);
    world.isolate_from_peers("etcd-1");
    let ending = carried_out(&world, &plan, &backup).unwrap();
    assert_ne!(ending.outcome, RunOutcome::Done, "{ending:?}");
    let mut verified = Vec::new();
    world.change_backups(|all| verified = all.iter().map(|backup| backup.manifest.is_good()).collect());
    assert_eq!(verified, [true], "{ending:?}");
}

/// Runs a runbook that copies the data of etcd-1. It must take a backup, end cleanly, and leave that etcd stopped.
#[track_caller]
fn copies_without_starting_etcd(world: &World, cluster: &ClusterConfig, runbook: &str) {
    let parameter = if runbook == "salvage" { "hosts" } else { "host" };
    let host = BTreeMap::from([(parameter.to_owned(), json!("etcd-1"))]);
    let plan = planned(world, cluster, runbook, &host).unwrap_or_else(|reason| panic!("{runbook}: {reason:#?}"));
    // The step that stops etcd is the last moment at which the service manager may restart it.
    let stopped = |kind: &EventKind| match kind {
        EventKind::StepEnded { step, .. } => {
            plan.calls().any(|(planned, call)| planned.path == *step && call.action.name == "service.stop")
        }
        _ => false,
    };
    let kept = killed_behind(world, &plan, stopped);
    let starts = world.start_count("etcd-1");
    let ending = carried_out(world, &plan, &kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{runbook}: {ending:?}");
    world.advance(Duration::from_hours(6));
    assert_eq!(world.start_count("etcd-1"), starts, "{runbook} started etcd");
    assert_eq!((world.backups().len(), world.markers()), (1, Vec::new()), "{runbook}");
}

#[test]
fn an_etcd_that_keeps_crashing_is_not_started_again_after_a_copy() {
    for runbook in ["salvage", "backup-database", "backup-offline"] {
        for size in [1, 3] {
            let (world, cluster) = World::of("3.5.30".parse().unwrap(), size).static_pods().build();
            world.damage_wal("etcd-1");
            world.kill_etcd("etcd-1");
            world.advance(Duration::from_secs(30));
            copies_without_starting_etcd(&world, &cluster, runbook);
        }
    }
}

#[test]
fn a_running_etcd_with_damaged_data_is_not_started_again_after_a_copy() {
    for runbook in ["salvage", "backup-database", "backup-offline"] {
        let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
        world.damage_wal("etcd-1");
        copies_without_starting_etcd(&world, &cluster, runbook);
    }
}

#[test]
fn salvage_starts_etcd_again_only_where_the_data_is_intact() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    world.damage_wal("etcd-2");
    let plan = planned(&world, &cluster, "salvage", &restart_all()).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    let running = ["etcd-1", "etcd-2", "etcd-3"].map(|host| world.member_id(host).is_some());
    assert_eq!(running, [true, false, true]);
}
