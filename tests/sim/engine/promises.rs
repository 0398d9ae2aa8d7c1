//! A run compares the cluster with the promises of its plan. Each fault begins after the checks that could prevent it.

use etcdops::engine::plan::promises::Promise;

use super::fault_injection::{At, is_done, told};
use super::*;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn cluster(version: &str, voters: usize) -> (World, ClusterConfig) {
    let (world, cluster) = World::of(version.parse().unwrap(), voters).spare(1).build();
    write(&world, 5);
    (world, cluster)
}

fn write(world: &World, keys: usize) {
    assert!((0..keys).all(|_| world.write()));
}

fn plan(world: &World, cluster: &ClusterConfig, runbook: &str, parameters: Value) -> Box<Plan> {
    accepting(world, cluster, (runbook, &serde_json::from_value(parameters).unwrap()), &["quorum".to_owned()]).unwrap()
}

/// The order is etcd-2, etcd-3, etcd-1.
fn rolling_restart(world: &World, cluster: &ClusterConfig) -> Box<Plan> {
    world.make_leader("etcd-1");
    planned(world, cluster, "restart", &restart_all()).unwrap()
}

fn killed_after(world: &World, plan: &Plan, path: &str) -> KeptJournal {
    killed_behind(world, plan, |kind| matches!(kind, EventKind::StepEnded { step, .. } if step.ends_with(path)))
}

fn warnings(kept: &KeptJournal) -> Vec<String> {
    kept.events.lock().unwrap().iter().flat_map(|record| record.kind.warnings()).collect()
}

#[track_caller]
fn assert_breaks(world: &World, plan: &Plan, kept: &KeptJournal, promise: Promise) {
    let ending = carried_out(world, plan, kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Failed, "{ending:?}");
    let state = State::from_events(plan, kept.events.lock().unwrap().iter().map(|record| &**record));
    assert!(
        !state.broken_promises.is_empty() && state.broken_promises.iter().all(|one| one.promise == promise),
        "{ending:?}"
    );
}

#[track_caller]
fn assert_finishes(world: &World, plan: &Plan, kept: &KeptJournal) {
    let ending = carried_out(world, plan, kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
}

type Fault = fn(&World);

const FAULTS: [(Fault, Promise); 6] = [
    (|world| world.drop_large_packets("etcd-2"), Promise::Availability),
    (|world| world.corrupt("etcd-2"), Promise::Data),
    (|world| world.raise_alarm("etcd-2", "NOSPACE"), Promise::Availability),
    (|world| world.block_etcd_connections("etcd-2", "etcd-3"), Promise::Quorum),
    (|world| world.block_etcd_connections("etcd-3", "etcd-2"), Promise::Quorum),
    (|world| world.crash_control_plane("etcd-2"), Promise::Clients),
];

#[test]
fn a_broken_promise_stops_the_run_before_the_next_member() {
    for version in ["3.3.25", "3.6.16"] {
        for (fault, promise) in FAULTS {
            let (world, cluster) = cluster(version, 3);
            world.add_control_planes();
            let plan = rolling_restart(&world, &cluster);
            let starts = world.start_count("etcd-3");

            let living = world.fork();
            let run = told(&living, &plan, At::Begins("[etcd-2]/await/reached/peers"), fault);
            assert_eq!(run.ending.outcome, RunOutcome::Failed, "{version} {promise:?}");
            assert!(run.ending.causes[0].starts_with("Promised: "), "{:?}", run.ending);
            assert_eq!(living.start_count("etcd-3"), starts);

            // The same fault while the run is not running, after the first member has been verified.
            let kept = killed_behind(&world, &plan, |kind| matches!(kind, EventKind::Verified { .. }));
            fault(&world);
            assert_breaks(&world, &plan, &kept, promise);
            assert_breaks(&world, &plan, &kept, promise);
            assert_eq!(world.start_count("etcd-3"), starts);
        }
    }
}

#[test]
fn a_problem_from_before_the_run_does_not_fail_it() {
    for version in ["3.3.25", "3.6.16"] {
        for (fault, _) in FAULTS {
            let (world, cluster) = cluster(version, 3);
            world.add_control_planes();
            fault(&world);
            let (starts, plan) =
                (world.start_count("etcd-2"), plan(&world, &cluster, "restart", json!({ "hosts": "etcd-2" })));
            assert_finishes(&world, &plan, &KeptJournal::until(usize::MAX));
            assert_eq!(world.start_count("etcd-2"), starts + 1);
        }
    }
}

#[test]
fn different_data_on_a_member_that_was_down_is_a_warning() {
    let (world, cluster) = cluster("3.5.35", 3);
    world.make_leader("etcd-1");
    world.corrupt("etcd-2");
    world.stop_etcd("etcd-2");
    let kept = KeptJournal::until(usize::MAX);
    assert_finishes(&world, &plan(&world, &cluster, "start", json!({ "hosts": "etcd-2" })), &kept);
    assert!(warnings(&kept).concat().contains("The data on etcd-2 differs"), "{:?}", warnings(&kept));
}

#[test]
fn healthy_cluster_is_verified_after_each_member_without_a_warning() {
    let (world, cluster) = cluster("3.5.35", 3);
    let kept = KeptJournal::until(usize::MAX);
    assert_finishes(&world, &rolling_restart(&world, &cluster), &kept);
    assert_eq!(warnings(&kept), Vec::<String>::new());
    let events = kept.events.lock().unwrap();
    assert_eq!(events.iter().filter(|record| matches!(record.kind, EventKind::Verified { .. })).count(), 3);
}

#[test]
fn an_only_member_that_returns_without_its_data_fails_the_run_even_after_new_writes() {
    for new_writes in [0, 20] {
        let (world, cluster) = cluster("3.5.35", 1);
        let plan = plan(&world, &cluster, "reboot", json!({ "hosts": "etcd-1" }));
        let kept = killed_after(&world, &plan, "/reboot");
        world.stop_etcd("etcd-1");
        world.wipe_data("etcd-1");
        world.start_etcd("etcd-1");
        world.advance(Duration::from_secs(10));
        write(&world, new_writes);
        assert_breaks(&world, &plan, &kept, Promise::Data);
    }
}

#[test]
fn a_restore_that_starts_the_old_data_fails_at_once() {
    for bump in [0, 1000] {
        let (world, cluster) = cluster("3.6.16", 3);
        world.take_backup("kept");
        write(&world, 3);
        let (earlier, plan) =
            (world.fork(), plan(&world, &cluster, "recover-from-backup", json!({ "options": {"bump": bump} })));
        let kept = killed_after(&world, &plan, "new/swap");
        for host in HOSTS {
            world.restore_disk_image(host, &earlier);
        }
        let began = world.time();
        let ending = carried_out(&world, &plan, &kept).unwrap();
        assert_eq!(ending.outcome, RunOutcome::Failed, "{ending:?}");
        assert!(ending.headline.contains("promised the recovered data"), "{ending:?}");
        assert!(world.time() < began + Duration::from_secs(30));
    }
}

#[test]
fn a_new_member_that_blocks_all_writes_is_stopped_and_joins_after_resume() {
    for version in ["3.3.25", "3.6.16"] {
        let (world, cluster) = cluster(version, 3);
        let plan = plan(&world, &cluster, "add-member", json!({ "host": "etcd-4" }));
        let kept = killed_after(&world, &plan, "/sync");
        world.raise_alarm("etcd-4", "NOSPACE");
        assert_breaks(&world, &plan, &kept, Promise::Availability);
        assert_eq!(world.member_id("etcd-4"), None, "{version}");
        write(&world, 1);

        assert_finishes(&world, &plan, &kept);
        assert_eq!(world.model().healthy_voters(), 4);
        assert_eq!(world.check_invariants(), Vec::<String>::new());
    }
}

#[test]
fn settings_are_rolled_back_only_if_their_member_is_at_fault() {
    for (raised_by, left) in [("etcd-2", None), ("etcd-3", Some("5000"))] {
        let (world, cluster) = cluster("3.5.35", 3);
        world.make_leader("etcd-1");
        let plan = plan(&world, &cluster, "change-settings", json!({ "set": "snapshot-count=5000" }));
        let kept = killed_after(&world, &plan, "[etcd-2]/await/back");
        world.raise_alarm(raised_by, "NOSPACE");
        assert_breaks(&world, &plan, &kept, Promise::Availability);
        let values = || HOSTS.map(|host| world.running_setting(host, "snapshot-count"));
        assert_eq!(values(), [None, left.map(str::to_owned), None]);
        assert_eq!(world.write(), left.is_none());
        if left.is_none() {
            assert_finishes(&world, &plan, &kept);
            assert!(values().iter().all(Option::is_some));
        }
    }
}

#[test]
fn an_outage_that_is_over_by_the_next_checkpoint_fails_the_run() {
    let (start, cluster) = cluster("3.5.35", 3);
    start.make_leader("etcd-1");
    let plan = plan(&start, &cluster, "reboot", json!({ "hosts": "etcd-2" }));
    is_done(&told(&start.fork(), &plan, At::Begins("none"), |_| {}));
    // Another voter is down for most of the reboot.
    let outage = crate::world::InjectedFault::OtherVoterDies(Some(Duration::from_secs(30)));
    let endings = (1..20).map(|change| {
        let world = start.fork();
        world.inject(start.change_count() + change, crate::world::When::After, outage);
        (carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap(), world)
    });
    let mut noticed = endings.filter(|(ending, _)| ending.text().contains("had no leader for at least"));
    let (ending, world) = noticed.next().expect("no run reports the outage");
    assert_eq!((ending.outcome, world.model().healthy_voters()), (RunOutcome::Failed, 3));
}

#[test]
fn link_blocked_only_for_etcd_refuses_a_dependent_stop() {
    let (world, cluster) = cluster("3.5.35", 3);
    world.make_leader("etcd-1");
    world.block_etcd_connections("etcd-2", "etcd-3");
    world.block_etcd_connections("etcd-3", "etcd-2");
    let refusals = planned(&world, &cluster, "restart", &restart_all()).unwrap_err();
    assert!(refusals[0].reason.contains("logs that it cannot connect"), "{refusals:?}");
}

#[test]
fn custom_runbook_only_warns_of_a_broken_promise_unless_it_opts_in() {
    for enforce in [false, true] {
        let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
        let steps = format!(
            "  - {{id: impact, do: {{plan.impact: {{enforce: {enforce}}}}}}}
  - {{id: own, hosts: etcd-2, do: {{host.run: {{script: uptime, risk: change}}}}}}"
        );
        let plan = trial(&world, &steps);
        let kept = killed_after(&world, &plan, "own");
        world.stop_etcd("etcd-2");
        if enforce {
            assert_breaks(&world, &plan, &kept, Promise::Quorum);
        } else {
            assert_finishes(&world, &plan, &kept);
            assert!(warnings(&kept)[0].starts_with("Broken promise: 3 of 3 voters up"), "{:?}", warnings(&kept));
        }
    }
}

#[test]
fn a_cluster_that_was_down_must_serve_the_data_that_its_disks_had() {
    for (runbook, parameters, started) in [
        ("start", json!({ "hosts": "etcd-1" }), "/cold_start"),
        ("recover-start", json!({}), "start"),
        ("recover-put-back", json!({}), "frozen/start"),
    ] {
        let (world, cluster) = cluster("3.5.35", 1);
        let earlier = world.fork();
        write(&world, 20);
        world.stop_etcd("etcd-1");
        if runbook == "recover-put-back" {
            world.move_data_aside("etcd-1");
        }
        let plan = plan(&world, &cluster, runbook, parameters);
        let sound = KeptJournal::until(usize::MAX);
        assert_finishes(&world.fork(), &plan, &sound);
        assert_eq!(warnings(&sound), Vec::<String>::new(), "{runbook}");

        let kept = killed_after(&world, &plan, started);
        world.restore_disk_image("etcd-1", &earlier);
        world.start_etcd("etcd-1");
        assert_breaks(&world, &plan, &kept, Promise::Data);
    }
}

#[test]
fn a_revision_that_cannot_be_read_before_the_start_is_reported_as_not_verified() {
    let (world, cluster) = cluster("3.5.35", 1);
    world.stop_etcd("etcd-1");
    let plan = plan(&world, &cluster, "start", json!({ "hosts": "etcd-1" }));
    let kept = killed_after(&world, &plan, "/cold_start");
    for record in kept.events.lock().unwrap().iter_mut() {
        let mut event = Event::clone(record);
        if let EventKind::Baseline { before } = &mut event.kind {
            before.on_disk = None;
        }
        *record = Record::from_event(event).unwrap();
    }
    assert_finishes(&world, &plan, &kept);
    assert!(warnings(&kept)[0].starts_with("Not verified: no data loss"), "{:?}", warnings(&kept));
}

#[test]
fn a_cluster_id_on_which_the_disks_disagree_is_reported_as_not_verified() {
    let (foreign, _) = cluster("3.5.35", 5);
    let (world, cluster) = cluster("3.5.35", 3);
    for host in HOSTS {
        world.stop_etcd(host);
    }
    let own = world.fork();
    let plan = plan(&world, &cluster, "start", json!({ "hosts": HOSTS }));
    world.restore_disk_image("etcd-3", &foreign);
    let kept = killed_after(&world, &plan, "/cold_start");
    world.restore_disk_image("etcd-3", &own);
    world.start_etcd("etcd-3");
    assert_finishes(&world, &plan, &kept);
    let is_reported = |warning: &String| warning.starts_with("Not verified") && warning.contains("cluster ID");
    assert!(warnings(&kept).iter().any(is_reported), "{:?}", warnings(&kept));
}

#[test]
fn a_restart_stops_at_the_first_member_that_rejects_ordinary_writes() {
    for version in ["3.3.25", "3.6.16"] {
        let (world, cluster) = cluster(version, 3);
        for host in HOSTS {
            world.lower_request_limit(host);
        }
        let plan = rolling_restart(&world, &cluster);
        assert_breaks(&world, &plan, &KeptJournal::until(usize::MAX), Promise::Availability);
        assert_eq!(HOSTS.map(|host| world.running_setting(host, "max-request-bytes").is_some()), [false, true, false]);
        write(&world, 1);
    }
}

#[test]
fn a_request_limit_that_rejects_ordinary_writes_is_rolled_back() {
    let (world, cluster) = cluster("3.5.35", 3);
    let plan = plan(&world, &cluster, "change-settings", json!({ "set": "max-request-bytes=1024" }));
    assert_breaks(&world, &plan, &KeptJournal::until(usize::MAX), Promise::Availability);
    assert_eq!(HOSTS.map(|host| world.running_setting(host, "max-request-bytes")), [None, None, None]);
}

#[test]
fn a_failed_hash_query_before_or_after_an_outage_is_reported_as_not_verified() {
    for (fails_before, expected) in
        [(true, "could not be hashed before the run"), (false, "cannot be hashed on etcd-1")]
    {
        let (world, cluster) = cluster("3.5.35", 1);
        let plan = plan(&world, &cluster, "reboot", json!({ "hosts": "etcd-1" }));
        if fails_before {
            world.deny_hashes();
        }
        let kept = killed_after(&world, &plan, "/reboot");
        if fails_before {
            world.repair_latent_faults();
        } else {
            world.deny_hashes();
        }
        assert_finishes(&world, &plan, &kept);
        let is_reported = |warning: &String| warning.starts_with("Not verified") && warning.contains(expected);
        assert!(warnings(&kept).iter().any(is_reported), "{:?}", warnings(&kept));
    }
}

#[test]
fn different_data_that_shows_only_after_a_stop_is_a_warning() {
    let (world, cluster) = cluster("3.5.35", 3);
    world.make_leader("etcd-1");
    let plan = plan(&world, &cluster, "stop", json!({ "hosts": "etcd-3" }));
    let kept = killed_after(&world, &plan, "/stop");
    world.corrupt("etcd-2");
    assert_finishes(&world, &plan, &kept);
    assert!(warnings(&kept).iter().any(|warning| warning.contains("differs")));
    assert_eq!(world.model().healthy_voters(), 2);
}
