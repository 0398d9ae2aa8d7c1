//! Waits name the cause of a member that makes no progress, and end early only if that cause is permanent.

use super::fault_injection::{At, Told, is_done, told};
use super::*;

const REJECTED: &str =
    r#"rejected connection from "10.0.0.9:4000" (error "tls: \"10.0.0.9\" does not match any of DNSNames [\"HOST\"]")"#;

/// Restarts etcd-3, which is cut off from its peers when the wait for it begins.
fn restart_with(accident: fn(&World)) -> Told {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    let hosts = BTreeMap::from([("hosts".to_owned(), json!("etcd-3"))]);
    let plan = planned(&world, &cluster, "restart", &hosts).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let told = told(&world, &plan, At::Begins("/back"), accident);
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    assert_eq!(world.model().healthy_voters(), 2);
    told
}

#[test]
fn a_rejection_in_the_log_of_a_peer_ends_the_wait_early() {
    let told = restart_with(|world| {
        world.isolate_from_peers("etcd-3");
        world.keep_logging("etcd-1", &REJECTED.replace("HOST", "etcd-3"));
    });
    assert!(told.seconds < 60, "waited {} s", told.seconds);
    let (reason, hint) = told.failed.unwrap();
    assert!(reason.contains("stopped waiting until etcd-3 is healthy"), "{reason}");
    assert!(reason.contains("etcd-1 rejects etcd-3") && reason.contains("Log of etcd-1: "), "{reason}");
    assert!(hint.unwrap().contains("peer certificate of etcd-3"));
}

#[test]
fn transient_fault_is_named_and_does_not_end_the_wait_early() {
    let told = restart_with(|world| {
        world.isolate_from_peers("etcd-3");
        world.keep_logging("etcd-3", "health check for peer 1a could not connect: dial tcp etcd-1:2380: i/o timeout");
    });
    assert!(told.seconds >= 120, "waited {} s", told.seconds);
    let (reason, _) = told.failed.unwrap();
    assert!(reason.contains("etcd-3 cannot connect to the peer port of etcd-1"), "{reason}");
}

#[test]
fn unknown_cause_is_reported_with_a_hint_to_the_logs() {
    let (reason, hint) = restart_with(|world| world.isolate_from_peers("etcd-3")).failed.unwrap();
    assert!(reason.contains("The cause on etcd-3 is unknown") && reason.contains("have no known error"), "{reason}");
    assert_eq!(hint.as_deref(), Some("etcdops logs etcd-3"));
}

#[test]
fn progressing_member_is_awaited_despite_logged_errors() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(1).catch_up(Duration::from_secs(300)).build();
    let parameters = BTreeMap::from([("host".to_owned(), json!("etcd-4")), ("take_backup".to_owned(), json!(false))]);
    let plan = planned(&world, &cluster, "add-member", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let told = told(&world, &plan, At::Waits("new/join/joined/start"), |world| {
        world.keep_logging("etcd-1", &REJECTED.replace("HOST", "etcd-4"));
    });
    is_done(&told);
    assert_eq!(world.model().healthy_voters(), 4);
}
