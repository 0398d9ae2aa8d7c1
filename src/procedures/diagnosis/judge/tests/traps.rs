//! Symptoms that point to the wrong cause or the wrong member.

use super::{Cause, FOLLOWER, Kind, LEADER, ROLES, Scene, judge, probes, timeouts};
use crate::cluster::metrics::START_TIME;
use crate::procedures::diagnosis::figures::COMMIT;

#[test]
fn a_machine_that_is_busy_as_a_whole_gets_no_diagnosis() {
    let mut scene = Scene::of(3).everywhere(|node| {
        node.responds_in(&[10.0, 90.0, 40.0, 350.0])
            .reads(&[60.0, 180.0, 700.0])
            .fsync(30.0, 100.0)
            .mean(COMMIT, 90.0, 50.0)
    });
    for (node, wait) in scene.members.iter_mut().zip([3.1, 1.2, 0.9]) {
        node.host().cpu_wait = Some(wait);
    }
    scene.members[LEADER].fsync(100.0, 100.0);
    scene.has_nothing();
    scene.without_hosts().has_nothing();
}

#[test]
fn stalls_of_this_machine_and_its_distance_are_not_blamed_on_a_member() {
    Scene::of(3).everywhere(|node| node.responds_in(&[4.0, 4.0, 2500.0])).has_nothing();
    Scene::with(FOLLOWER, |node| node.responds_in(&[300.0, 305.0])).has_nothing();
    let mut most = Scene::of(3).everywhere(|node| node.responds_in(&[150.0, 400.0, 830.0]));
    most.members[FOLLOWER].responds_in(&[810.0, 900.0]);
    most.has_nothing();
}

#[test]
fn one_outlier_is_no_cause() {
    Scene::with(LEADER, |node| node.fsync(400.0, 1.0)).has_nothing();
    Scene::with(LEADER, |node| node.fsync(45.0, 20.0).quick_fsyncs(19.0)).has_nothing();
    let mut scene = Scene::of(3);
    scene.members[LEADER].samples.pings[7].ms = 1000.0;
    scene.has_nothing();
}

#[test]
fn late_heartbeats_and_slow_applies_do_not_blame_the_disk() {
    let scene = Scene::with(LEADER, |node| {
        node.set("etcd_server_heartbeat_send_failures_total", 0.0, 64.0).logs(Kind::LateHeartbeat)
    });
    scene.has_nothing();
    let delayed = scene.everywhere(|node| node.set("etcd_server_slow_apply_total", 0.0, 87.0).reads(&[209.0]));
    delayed.has_only(Cause::LinkSlow, &[LEADER]);
}

#[test]
fn a_starved_process_is_not_blamed_for_its_slow_fsync() {
    for role in ROLES {
        let mut scene = Scene::with(role, |node| node.fsync(207.0, 12.0).responds_in(&[5.0, 700.0, 800.0]));
        scene.members[role].host().throttled = Some(1.0);
        scene.has_only(Cause::CpuStarved, &[role]);
        scene.without_hosts().has_only(Cause::Paused, &[role]);
    }
}

#[test]
fn a_status_that_waits_for_the_disk_is_no_pause() {
    let mut scene = Scene::with(LEADER, |node| node.fsync(500.0, 18.0)).everywhere(|node| node.reads(&[510.0]));
    scene.members[LEADER].samples.statuses = probes(&[4.0, 800.0]);
    scene.has_only(Cause::DiskSlow, &[LEADER]);
}

#[test]
fn a_hung_disk_is_found_although_no_histogram_shows_it() {
    for role in ROLES {
        let mut scene = Scene::with(role, |node| node.fsync(0.0, 0.0).gauge("etcd_server_proposals_pending", 1.0));
        scene.members[role].samples.reads = timeouts();
        scene.has_only(Cause::DiskHung, &[role]);
        scene.members[role].host().blocked = 1.0;
        scene.has_only(Cause::DiskHung, &[role]);
        scene.members[role].is_silent().samples.pings = probes(&[3.0]);
        scene.without_hosts().has_only(Cause::DiskHung, &[role]);
    }
}

#[test]
fn round_trip_histogram_alone_does_not_indicate_a_slow_link() {
    let name = "etcd_network_peer_round_trip_time_seconds";
    let scene = Scene::with(FOLLOWER, |node| {
        node.set(&format!("{name}_sum{{To=\"0\"}}"), 0.0, 0.4).set(&format!("{name}_count{{To=\"0\"}}"), 0.0, 2.0)
    });
    scene.without_hosts().has_nothing();
}

#[test]
fn followers_with_slow_disks_explain_the_slow_reads_of_the_leader() {
    let mut scene = Scene::of(3).everywhere(|node| node.fsync(300.0, 30.0).reads(&[400.0]));
    scene.members[LEADER].fsync(2.0, 30.0);
    let found: Vec<_> = judge(&scene.samples()).into_iter().map(|finding| (finding.cause, finding.members)).collect();
    assert_eq!(found, [(Cause::DiskSlow, vec![1]), (Cause::DiskSlow, vec![2])]);
}

#[test]
fn counters_of_two_processes_are_not_subtracted() {
    let scene = Scene::with(FOLLOWER, |node| node.set(START_TIME, 0.0, 3604.0).fsync(900.0, 30.0));
    assert!(scene.has_only(Cause::Unknown, &[FOLLOWER]).contains("restarted"));
}

#[test]
fn a_rejected_certificate_is_not_blamed_on_the_member() {
    let mut scene = Scene::with(FOLLOWER, |node| node.is_silent());
    scene.members[FOLLOWER].samples.no_access = Some("a client certificate is required".to_owned());
    let text = scene.without_hosts().has_only(Cause::Unknown, &[FOLLOWER]);
    assert!(text.contains("a client certificate is required") && !text.contains("unknown"), "{text}");
}
