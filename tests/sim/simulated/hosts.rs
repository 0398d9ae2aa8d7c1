//! Units, overrides, leases, fences, files, misfortunes and time.

use super::*;
use etcdops::op;
use etcdops::op::RequestKind;

const STOP: HostOp = HostOp::Stop(op::Stop { disable: false, start_again: None });

#[test]
fn the_log_level_is_set_live_up_to_3_4_and_not_at_all_later() {
    for version in ALL {
        let (world, _) = World::of(version, 1).build();
        let put = HttpRequest {
            kind: RequestKind::Plain,
            method: "PUT".to_owned(),
            url: "http://etcd-1:2379/config/local/log".to_owned(),
            body: Some("{\"Level\":\"debug\"}".to_owned()),
            cluster_tls: false,
            change: true,
        };
        let Ok(Reply::Http(response)) = perform(&world, CallTarget::Http(put)) else {
            panic!("an answer");
        };
        let live = !version.log_level_needs_restart();
        assert_eq!(response.status, if live { 204 } else { 404 }, "{version}");
        assert_eq!(world.is_debug_logging("etcd-1"), live, "{version}");
    }
}

#[test]
fn override_applies_at_the_next_start_and_its_timer_reverts_it() {
    let (world, _) = World::of(V3535, 3).build();
    let settings = [("log-level".to_owned(), "debug".to_owned())].into();
    let name = || "debug-log".to_owned();
    on(&world, "etcd-2", op::SetOverride { name: name(), settings, no_restart: false }.into()).unwrap();
    assert!(!world.is_debug_logging("etcd-2"));
    let lease =
        op::ArmRevertTimer { name: name(), after: Span::seconds(60), turn: Span::seconds(0), round: Span::seconds(15) };
    on(&world, "etcd-2", lease.into()).unwrap();
    on(&world, "etcd-2", op::Restart.into()).unwrap();
    pass(&world, 20);
    assert!(
        world.is_debug_logging("etcd-2") && service(&world, "etcd-2").changes.revert_timers.contains_key("debug-log")
    );
    pass(&world, 60);
    assert!(!world.is_debug_logging("etcd-2") && service(&world, "etcd-2").changes.overrides.is_empty());
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn timed_stop_expires_unless_a_permanent_stop_follows() {
    let (world, _) = World::of(V3535, 3).build();
    let for_a_while = op::Stop { disable: false, start_again: Some(Span::seconds(60)) };
    on(&world, "etcd-3", for_a_while.clone().into()).unwrap();
    assert!(service(&world, "etcd-3").changes.restart_timer_armed);
    on(&world, "etcd-3", STOP).unwrap();
    pass(&world, 120);
    let service_state = service(&world, "etcd-3");
    assert!(!service_state.is_active() && !service_state.changes.restart_timer_armed);
    on(&world, "etcd-3", for_a_while.into()).unwrap();
    pass(&world, 120);
    assert!(service(&world, "etcd-3").is_active());
}

#[test]
fn a_fence_holds_against_starts_boots_and_agents() {
    let (world, _) = World::of(V3535, 3).agent().build();
    on(&world, "etcd-3", STOP).unwrap();
    pass(&world, 40);
    assert!(service(&world, "etcd-3").is_active(), "the agent started it");
    on(&world, "etcd-3", STOP).unwrap();
    on(&world, "etcd-3", op::Fence { last: false }.into()).unwrap();
    pass(&world, 40);
    world.power_off("etcd-3");
    world.power_on("etcd-3");
    assert!(on(&world, "etcd-3", start(true)).is_err());
    assert!(service(&world, "etcd-3").is_verified_stopped());
    let lifted = op::Start { enable: true, unfence: true };
    on(&world, "etcd-3", lifted.into()).unwrap();
    pass(&world, 5);
    assert!(service(&world, "etcd-3").is_active());
}

#[test]
fn invariants_detect_two_majorities() {
    let (world, _) = World::of(V3535, 3).build();
    world.allow_quorum_loss();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
    }
    let forced = world.read_file("etcd-3", "/etc/default/etcd").unwrap() + "ETCD_FORCE_NEW_CLUSTER=true\n";
    world.write_file("etcd-3", "/etc/default/etcd", &forced);
    world.unplug("etcd-3");
    world.start_etcd("etcd-1");
    world.start_etcd("etcd-2");
    world.start_etcd("etcd-3");
    pass(&world, 10);
    assert!(world.check_invariants().iter().any(|text| text.contains("two majorities")));
}

#[test]
fn invariants_detect_the_lost_writes_of_a_forced_stale_survivor() {
    let (world, _) = World::of(V34, 3).build();
    world.allow_quorum_loss();
    world.stop_etcd("etcd-3");
    assert!((0..10).all(|_| world.write()));
    world.stop_etcd("etcd-1");
    world.stop_etcd("etcd-2");
    let forced = world.read_file("etcd-3", "/etc/default/etcd").unwrap() + "ETCD_FORCE_NEW_CLUSTER=true\n";
    world.write_file("etcd-3", "/etc/default/etcd", &forced);
    world.start_etcd("etcd-3");
    pass(&world, 5);
    assert_eq!(world.model().voter_count(), 1);
    assert!(world.check_invariants().iter().any(|text| text.contains("acknowledged writes are lost")));
}

#[test]
fn rename_refuses_an_existing_target_and_a_mount_point() {
    let (world, _) = World::of(V3535, 1).mount().build();
    world.allow_quorum_loss();
    world.stop_etcd("etcd-1");
    let path = || "/var/lib/etcd/default".to_owned();
    let rename = op::Rename { from: path(), to: "/var/lib/etcd/old".to_owned() };
    assert!(on(&world, "etcd-1", rename.into()).unwrap_err().message.contains("mount point"));
    let aside = op::MoveAside { path: path(), to: "/var/lib/etcd/default/aside".to_owned() };
    on(&world, "etcd-1", aside.into()).unwrap();
    let service_state = service(&world, "etcd-1");
    assert!(service_state.storage.data_dir_empty && service_state.storage.data_dir_is_mount);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
    let onto = op::Rename { from: "/var/lib/etcd/default/aside".to_owned(), to: path() };
    assert!(on(&world, "etcd-1", onto.into()).unwrap_err().message.contains("already exists"));
}

#[test]
fn a_file_that_somebody_else_has_changed_is_not_written_over() {
    let (world, _) = World::of(V3535, 1).build();
    let path = "/etc/default/etcd";
    let observed = world.read_file("etcd-1", path).unwrap();
    let write = |content: &str| op::WriteFile {
        path: path.to_owned(),
        content: content.to_owned(),
        mode: None,
        owner: None,
        expected: Some(FileState::from_content(Some(&observed))),
    };
    world.write_file("etcd-1", path, "theirs");
    let error = on(&world, "etcd-1", write("ours").into()).unwrap_err();
    assert_eq!(error.fault, Fault::Refused);
    assert!(error.message.contains("changed by another program"), "{error}");
    assert_eq!(world.read_file("etcd-1", path).as_deref(), Some("theirs"));
    world.write_file("etcd-1", path, &observed);
    on(&world, "etcd-1", write("ours").into()).unwrap();
    assert_eq!(world.read_file("etcd-1", path).as_deref(), Some("ours"));
}

#[test]
fn injected_faults_occur_before_or_after_the_effect() {
    for (when, fault, stopped, maybe_done) in [
        (When::Before, InjectedFault::Refused, false, false),
        (When::Before, InjectedFault::NoResponse, false, true),
        (When::After, InjectedFault::NoResponse, true, true),
        (When::After, InjectedFault::CutFromBastion(None), true, true),
    ] {
        let (world, _) = World::of(V3535, 3).build();
        world.inject(1, when, fault);
        let error = on(&world, "etcd-3", STOP).unwrap_err();
        assert_eq!(error.maybe_done, maybe_done, "{fault:?}");
        world.heal_all();
        assert_eq!(!service(&world, "etcd-3").is_active(), stopped, "{fault:?}");
    }
    let (world, _) = World::of(V3535, 3).build();
    world.inject(1, When::After, InjectedFault::Killed);
    let call =
        Call { to: CallTarget::Host { host: "etcd-3".to_owned(), op: STOP, tag: None }, timeout: Span::seconds(10) };
    assert!(world.drive(world.perform(&call, &NoProgress)).is_none());
    world.clear_kill();
    assert!(!service(&world, "etcd-3").is_active());
}

#[test]
fn concurrent_pauses_end_in_order() {
    let (world, _) = World::of(V3535, 1).build();
    let began = world.now();
    let long = world.pause(Duration::from_secs(3));
    let short = world.pause(Duration::from_secs(1));
    let between = async {
        short.await;
        world.now()
    };
    let ((), middle) = world.drive(futures_util::future::join(long, between)).unwrap();
    assert_eq!(middle.duration_since(began).as_secs(), 1);
    assert_eq!(world.now().duration_since(began).as_secs(), 3);
}

#[test]
fn a_slow_change_outlives_the_caller() {
    let (world, _) = World::of(V3535, 3).build();
    world.slow_changes(Some(Duration::from_secs(5)));
    world.inject(1, When::Before, InjectedFault::Killed);
    let tag = etcdops::op::Tag { run: "2026-11-20-1304-k3f9".parse().unwrap(), key: "stop.1".to_owned() };
    let call = Call {
        to: CallTarget::Host { host: "etcd-3".to_owned(), op: STOP, tag: Some(tag.clone()) },
        timeout: Span::seconds(30),
    };
    assert!(world.drive(world.perform(&call, &NoProgress)).is_none());
    world.clear_kill();
    let query = || op::Detached { tag: tag.clone() };
    let running = on(&world, "etcd-3", query().into()).unwrap();
    assert!(format!("{running:?}").contains("Running") && service(&world, "etcd-3").is_active());
    pass(&world, 6);
    let ended = on(&world, "etcd-3", query().into()).unwrap();
    assert!(format!("{ended:?}").contains("Ended(RunOutput { code: 0"), "{ended:?}");
    assert!(!service(&world, "etcd-3").is_active());
}
