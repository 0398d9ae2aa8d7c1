//! Each cause, on the leader and on a follower, with and without access to the hosts.

use super::{Cause, FOLLOWER, Kind, LEADER, MIB, Node, Outcome, Probe, ROLES, Scene, Traffic, probes, timeouts};
use crate::cluster::metrics::{OpenFiles, WAL_FSYNC};
use crate::op::host::sample::Writer;
use crate::procedures::diagnosis::figures::{CLIENT_IN, CLIENT_OUT, COMMIT};

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in {text}");
}

#[test]
fn a_cluster_without_a_fault_gets_no_diagnosis() {
    for size in 1..=5 {
        Scene::of(size).has_nothing();
        Scene::of(size).without_hosts().has_nothing();
        Scene::of(size).everywhere(|node| node.fsync(0.0, 0.0).mean(COMMIT, 0.0, 0.0)).has_nothing();
    }
}

#[test]
fn a_slow_disk_is_named_and_only_a_leader_is_told_to_step_down() {
    for role in ROLES {
        let mut scene = Scene::with(role, |node| node.fsync(294.0, 30.0).reads(&[510.0, 1224.0]));
        scene.members[role].host().writers.push(Writer { pid: 4121, name: "rsync".to_owned(), bytes: 1800.0 * MIB });
        scene.members[2].fsync(1.0, 170.0);
        let text = scene.has_only(Cause::DiskSlow, &[role]);
        assert_contains(&text, "rsync (pid 4121, 180 MiB/s)");
        assert_eq!(text.contains("etcdops move-leader etcd-2"), role == LEADER, "{text}");
        scene.without_hosts().has_only(Cause::DiskSlow, &[role]);
    }
    Scene::with(FOLLOWER, |node| node.fsync(60.0, 100.0)).has_only(Cause::DiskSlow, &[FOLLOWER]);
    Scene::with(FOLLOWER, |node| node.mean(COMMIT, 600.0, 12.0)).has_only(Cause::DiskSlow, &[FOLLOWER]);
}

#[test]
fn disks_that_are_all_slow_are_named_together() {
    let slow = |size| Scene::of(size).everywhere(|node| node.fsync(700.0, 12.0).reads(&[900.0]));
    assert!(!slow(3).has_only(Cause::DiskSlow, &[0, 1, 2]).contains("move-leader"));
    assert!(!slow(1).has_only(Cause::DiskSlow, &[0]).contains("move-leader"));
}

#[test]
fn an_idle_cluster_is_judged_by_the_fsyncs_since_its_start() {
    let mut scene = Scene::of(3).everywhere(|node| node.fsync(0.0, 0.0));
    scene.members[FOLLOWER].gauge(&format!("{WAL_FSYNC}_sum"), 600.0);
    assert_contains(&scene.has_only(Cause::DiskSlow, &[FOLLOWER]), "Since etcd started");
}

#[test]
fn a_cpu_limit_is_found_in_the_control_group() {
    for role in ROLES {
        let mut scene = Scene::with(role, |node| node.fsync(18.0, 100.0).responds_in(&[4.0, 101.0]));
        scene.members[role].host().throttled = Some(0.98);
        scene.has_only(Cause::CpuStarved, &[role]);
    }
    let mut mild = Scene::of(3);
    mild.members[LEADER].host().throttled = Some(0.15);
    mild.has_nothing();
}

#[test]
fn competing_processes_and_the_hypervisor_starve_a_member() {
    let sluggish = || Scene::with(FOLLOWER, |node| node.responds_in(&[4.0, 90.0, 120.0]));
    let (mut waits, mut robbed) = (sluggish(), sluggish());
    waits.members[FOLLOWER].host().cpu_wait = Some(2.6);
    robbed.members[FOLLOWER].host().stolen = Some(0.6);
    waits.has_only(Cause::CpuStarved, &[FOLLOWER]);
    assert_contains(&robbed.has_only(Cause::CpuStarved, &[FOLLOWER]), "hypervisor");
}

#[test]
fn pauses_are_found_with_and_without_the_host() {
    for role in ROLES {
        for pattern in [&[4.0, 4.0, 400.0][..], &[4.0, 4.0, 4.0, 4.0, 4.0, 4.0, 4.0, 4.0, 4.0, 2501.0][..]] {
            let mut scene = Scene::with(role, |node| node.responds_in(pattern));
            scene.has_only(Cause::Paused, &[role]);
            scene.members[role].host().stopped = 0.4;
            assert_contains(&scene.has_only(Cause::Paused, &[role]), "SIGSTOP");
            scene.without_hosts().has_only(Cause::Paused, &[role]);
        }
    }
}

#[test]
fn a_member_that_never_responds_has_a_cause_only_if_its_host_shows_one() {
    let silent = || Scene::with(FOLLOWER, Node::is_silent);
    let (mut stopped, mut full, mut mute, mut down) = (silent(), silent(), silent().without_hosts(), silent());
    stopped.members[FOLLOWER].host().stopped = 1.0;
    stopped.has_only(Cause::Paused, &[FOLLOWER]);

    let host = full.members[FOLLOWER].host();
    host.open_files = Some(OpenFiles { open: 908, limit: 1024 });
    host.clients.push(Traffic { remote: "10.0.0.9".to_owned(), connections: 1100, ..Traffic::default() });
    let text = full.has_only(Cause::FileDescriptors, &[FOLLOWER]);
    for part in ["908 of 1,024", "10.0.0.9", "LimitNOFILE="] {
        assert_contains(&text, part);
    }

    mute.members[FOLLOWER].samples.peer_port_responds = true;
    assert_contains(&mute.has_only(Cause::Unknown, &[FOLLOWER]), "file descriptors");
    down.members[FOLLOWER].samples.pings = vec![Probe { ms: 1.0, outcome: Outcome::Failed }];
    assert_contains(&down.has_only(Cause::Unknown, &[FOLLOWER]), "unreachable");
}

#[test]
fn descriptors_near_the_limit_are_found_in_the_metrics() {
    for role in ROLES {
        let scene = Scene::with(role, |node| node.gauge("process_open_fds", 850.0));
        scene.without_hosts().has_only(Cause::FileDescriptors, &[role]);
    }
}

#[test]
fn a_delay_is_blamed_on_the_leader_only_if_all_reads_are_slow() {
    Scene::of(3).everywhere(|node| node.reads(&[209.0])).has_only(Cause::LinkSlow, &[LEADER]);
    Scene::with(FOLLOWER, |node| node.reads(&[210.0])).without_hosts().has_only(Cause::LinkSlow, &[FOLLOWER]);
    for role in ROLES {
        Scene::of(3).links_of(role, |link| link.rtt_ms = Some(200.0)).has_only(Cause::LinkSlow, &[role]);
    }
}

#[test]
fn retransmissions_tell_loss_from_delay_and_from_pauses() {
    for role in ROLES {
        let scene = Scene::with(role, |node| node.responds_in(&[2.0, 2.0, 1000.0]));
        scene.links_of(role, |link| link.retransmitted = 35.0).has_only(Cause::LinkLossy, &[role]);
    }
    let mut pair = Scene::of(3);
    pair.members[1].host().peers[1].retransmitted = 35.0;
    pair.has_only(Cause::LinkLossy, &[1, 2]);
    let quiet = &mut pair.members[0].host().peers[0];
    (quiet.segments, quiet.retransmitted) = (18.0, 2.0);
    pair.has_only(Cause::LinkLossy, &[1]);
    Scene::of(3).links_of(LEADER, |link| link.retransmitted = 3.0).has_nothing();
    let erratic = Scene::with(FOLLOWER, |node| node.reads(&[3.0, 3.0, 210.0, 1966.0]));
    erratic.without_hosts().has_only(Cause::LinkSlow, &[FOLLOWER]);
}

#[test]
fn links_that_are_down_are_named() {
    let mut cut = Scene::with(FOLLOWER, |node| node.fsync(0.0, 0.0).gauge("etcd_server_has_leader", 0.0));
    cut.members[FOLLOWER].samples.reads = timeouts();
    cut.has_only(Cause::LinkDown, &[FOLLOWER]);
    let pair = Scene::with(1, |node| node.gauge("etcd_network_active_peers{Local=\"1\",Remote=\"2\"}", 0.0));
    pair.has_only(Cause::LinkDown, &[1, 2]);
    let mut all = Scene::of(3).everywhere(|node| node.fsync(0.0, 0.0).gauge("etcd_server_has_leader", 0.0));
    for node in &mut all.members {
        node.samples.reads = timeouts();
    }
    all.has_only(Cause::Unknown, &[0, 1, 2]);
}

#[test]
fn a_heavy_reader_is_named_with_its_address_and_prefix() {
    for role in ROLES {
        let mut scene =
            Scene::with(role, |node| node.set(CLIENT_OUT, 0.0, 730.0 * MIB).responds_in(&[20.0, 51.0, 400.0]));
        let node = &mut scene.members[role];
        node.logs(Kind::LargeRead { prefix: "/big/".to_owned(), bytes: 18_000_000, client: None });
        node.logs(Kind::LargeRead { prefix: "/small/".to_owned(), bytes: 200_000, client: None });
        for (remote, sent_bytes) in [("10.0.0.8", 0.1 * MIB), ("10.0.0.9", 621.0 * MIB)] {
            node.host().clients.push(Traffic { remote: remote.to_owned(), sent_bytes, ..Traffic::default() });
        }
        assert_contains(&scene.has_only(Cause::HeavyClient, &[role]), "10.0.0.9 reads 73 MiB/s under /big/");
        assert_contains(&scene.without_hosts().has_only(Cause::HeavyClient, &[role]), "prefix is unknown");
    }
}

#[test]
fn a_heavy_writer_explains_the_slow_disks_of_all_members() {
    for role in ROLES {
        let scene = Scene::with(role, |node| node.set(CLIENT_IN, 0.0, 60.0 * MIB));
        let scene = scene.everywhere(|node| node.fsync(300.0, 30.0).mean(COMMIT, 400.0, 20.0).reads(&[300.0]));
        assert_contains(&scene.has_only(Cause::HeavyClient, &[role]), "under /blobs/");
    }
}

#[test]
fn logins_and_floods_of_requests_are_heavy_too() {
    Scene::with(FOLLOWER, |node| node.calls("Authenticate", 1.0, 300.0)).has_only(Cause::HeavyClient, &[FOLLOWER]);
    Scene::with(FOLLOWER, |node| node.calls("Range", 1.0, 90_000.0)).has_only(Cause::HeavyClient, &[FOLLOWER]);
}

#[test]
fn traffic_that_is_usual_and_harmless_is_not_heavy() {
    Scene::of(3).everywhere(|node| node.set(CLIENT_OUT, 72_000.0 * MIB, 72_200.0 * MIB)).has_nothing();
    Scene::with(LEADER, |node| node.set(CLIENT_OUT, 18_000.0 * MIB, 18_050.0 * MIB)).has_nothing();
}

#[test]
fn watchers_count_only_if_they_stay_slow() {
    let slow = "etcd_debugging_mvcc_slow_watcher_total";
    for role in ROLES {
        Scene::with(role, |node| node.set(slow, 900.0, 1121.0)).has_only(Cause::SlowWatchers, &[role]);
        Scene::with(role, |node| node.set(slow, 0.0, 40.0)).has_nothing();
    }
}

#[test]
fn maintenance_explains_the_symptoms_that_it_causes() {
    let compaction = "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_sum";
    for role in ROLES {
        for scene in [
            Scene::with(role, |node| node.gauge("etcd_disk_defrag_inflight", 1.0).fsync(400.0, 9.0).reads(&[2000.0])),
            Scene::with(role, |node| node.calls("Defragment", 1.0, 1.0).reads(&[2000.0])),
            Scene::with(role, |node| node.calls("Snapshot", 0.0, 1.0).set(CLIENT_OUT, 0.0, 900.0 * MIB)),
            Scene::with(role, |node| node.set("etcd_server_snapshot_apply_in_progress_total", 0.0, 1.0)),
            Scene::with(role, |node| node.set(compaction, 0.0, 4000.0).mean(COMMIT, 300.0, 20.0)),
        ] {
            scene.has_only(Cause::Maintenance, &[role]);
        }
        Scene::with(role, |node| node.set(compaction, 0.0, 30.0)).has_nothing();
        let mut blocked = Scene::with(role, |node| node.is_silent().logs(Kind::DefragBegan));
        blocked.members[role].samples.pings = probes(&[3.0]);
        blocked.has_only(Cause::Maintenance, &[role]);
    }
}
