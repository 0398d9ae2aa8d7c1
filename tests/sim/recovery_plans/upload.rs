//! The choice between one upload and an upload to each member.

use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::version::Version;
use etcdops::engine::plan::build::{BuildResult, build_plan};
use etcdops::engine::plan::types::Plan;
use etcdops::observe::parallel::query_in_parallel;
use etcdops::op::host::HostOp;
use etcdops::op::{Observations, Query};
use serde_json::json;

use super::{Asked, V34, V35, backed_up, loss};
use crate::support::complete_sequence;
use crate::world::{Uplink, World};

const MB: u64 = 1_000_000;
const ALL: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn stopped_cluster(version: Version, uplink: Uplink, backup_size: u64) -> (World, ClusterConfig) {
    let (world, cluster) = backed_up(version);
    for host in ALL {
        world.stop_etcd(host);
    }
    world.set_uplink(uplink, backup_size);
    (world, cluster)
}

fn with_upload(upload: &str) -> Asked<'static> {
    Asked { parameters: json!({ "upload": upload }), ..Asked::default() }
}

fn list_uploads(plan: &Plan) -> Vec<&str> {
    let uploads = plan.calls().filter(|(_, call)| call.action.name == "file.put");
    uploads.filter_map(|(_, call)| call.host.as_deref()).collect()
}

fn count_measurements(world: &World, cluster: &ClusterConfig, asked: &Asked) -> usize {
    world.start_trace();
    asked.planned(world, cluster);
    world.trace().iter().filter(|line| line.contains("measure the link")).count()
}

#[test]
fn a_slow_link_is_used_once_and_the_plan_says_what_that_means() {
    let (world, cluster) = stopped_cluster(V35, Uplink::SLOW, 500 * MB);
    let plan = Asked::default().planned(&world, &cluster);
    assert_eq!(list_uploads(&plan), ["etcd-1"]);
    assert_eq!(plan.model_after(plan.steps.len()).healthy_voters(), 3);

    let warnings = loss(&plan);
    assert!(warnings.contains("Only etcd-1 has new writes until etcd-2 and etcd-3 join."), "{warnings}");
    assert!(warnings.contains("saves about 2 minutes") && warnings.contains("--upload each"), "{warnings}");
}

#[test]
fn every_old_member_is_fenced_and_loses_its_data_directory_before_the_first_start() {
    let (world, cluster) = stopped_cluster(V35, Uplink::SLOW, 500 * MB);
    let plan = Asked::default().planned(&world, &cluster);
    let before_start: Vec<_> = plan.calls().map(|(_, call)| call).take_while(|call| !call.starts_member()).collect();
    let list_hosts = |action: &str| -> Vec<&str> {
        before_start.iter().filter(|call| call.action.name == action).filter_map(|call| call.host.as_deref()).collect()
    };
    assert_eq!(list_hosts("service.stop"), ALL);
    assert_eq!(list_hosts("file.move_aside"), ["etcd-2", "etcd-3"]);
}

#[test]
fn each_member_gets_an_upload_unless_one_is_clearly_faster() {
    let separate_links = Uplink { shared: 2 * MB, alone: 2 * MB };
    for (case, version, uplink, size) in [
        ("a small backup", V35, Uplink::SLOW, 20 * MB),
        ("a local link", V35, Uplink::LOCAL, 500 * MB),
        ("a local link and a large backup", V35, Uplink::LOCAL, 2000 * MB),
        ("a slow link for each host", V35, separate_links, 500 * MB),
        ("no learners", Version::new(3, 3, 25), Uplink::SLOW, 500 * MB),
    ] {
        let (world, cluster) = stopped_cluster(version, uplink, size);
        let plan = Asked::default().planned(&world, &cluster);
        assert_eq!(list_uploads(&plan), ALL, "{case}");
        assert!(plan.notes.iter().all(|note| !note.contains("refused")), "{case}: {:?}", plan.notes);
    }
}

#[test]
fn a_serving_cluster_keeps_serving_during_the_uploads() {
    let (world, cluster) = backed_up(V35);
    world.set_uplink(Uplink::SLOW, 500 * MB);
    assert_eq!(list_uploads(&Asked::default().planned(&world, &cluster)), ALL);
    assert_eq!(count_measurements(&world, &cluster, &Asked::default()), 0);
}

#[test]
fn the_flag_selects_the_route_without_a_measurement() {
    for (upload, uplink, hosts) in [("each", Uplink::SLOW, &ALL[..]), ("once", Uplink::LOCAL, &ALL[..1])] {
        let (world, cluster) = stopped_cluster(V35, uplink, 500 * MB);
        assert_eq!(list_uploads(&with_upload(upload).planned(&world, &cluster)), hosts);
        assert_eq!(count_measurements(&world, &cluster, &with_upload(upload)), 0);
    }
}

#[test]
fn the_link_is_probed_only_as_far_as_the_choice_needs() {
    for (uplink, size, expected) in
        [(Uplink::SLOW, 2 * MB, 0), (Uplink::LOCAL, 500 * MB, 3), (Uplink::SLOW, 500 * MB, 7)]
    {
        let (world, cluster) = stopped_cluster(V35, uplink, size);
        assert_eq!(count_measurements(&world, &cluster, &Asked::default()), expected, "{uplink:?}, {size}");
    }
}

#[test]
fn a_join_that_would_be_refused_does_not_prevent_the_restore() {
    let (world, cluster) = stopped_cluster(V35, Uplink::SLOW, 500 * MB);
    world.block_new_connections("etcd-3", "etcd-1");
    with_upload("once").refused(&world, &cluster, "etcd-3");

    let full = json!({ "backup": "own", "sequence": complete_sequence(json!({ "quorum": "backup", "voters": ALL })) });
    for asked in [Asked::default(), Asked { runbook: "recover-full", parameters: full, ..Asked::default() }] {
        let plan = asked.planned(&world, &cluster);
        assert_eq!(list_uploads(&plan), ALL);
        let is_explained = |note: &String| note.starts_with("A faster plan was refused") && note.contains("etcd-3");
        assert!(plan.notes.iter().any(is_explained), "{:?}", plan.notes);
    }
}

#[test]
fn the_host_with_the_oldest_release_is_restored() {
    let (world, cluster) = stopped_cluster(V34, Uplink::SLOW, 500 * MB);
    world.install_version("etcd-1", V35);
    world.install_version("etcd-3", V35);
    assert_eq!(list_uploads(&with_upload("once").planned(&world, &cluster)), ["etcd-2"]);
}

#[test]
fn members_join_as_learners_only_if_the_installed_etcd_has_them() {
    for (version, promotions) in [(Version::new(3, 3, 25), 0), (V34, 2)] {
        let (world, cluster) = stopped_cluster(version, Uplink::LOCAL, MB);
        let plan = with_upload("once").planned(&world, &cluster);
        assert_eq!(plan.calls().filter(|(_, call)| call.action.name == "member.promote").count(), promotions);
    }
}

/// A listener that is started again must wait 6 s for its port.
#[test]
fn the_peer_port_of_a_later_join_is_tested_once_if_an_earlier_host_responds_late() {
    let (world, cluster) = stopped_cluster(V35, Uplink::LOCAL, MB);
    let is_late = |query: &Query| matches!(query, Query::Host { host, op: HostOp::ReadConfig(_) } if host == "etcd-2");
    let mut known = Observations::default();
    let (mut was_delayed, mut rounds_with_test) = (false, 0);

    with_upload("once").with_request(&cluster, |request| {
        while let BuildResult::Missing(mut missing) = build_plan(request, &known) {
            if !missing.iter().all(is_late) {
                was_delayed |= missing.iter().any(is_late);
                missing.retain(|query| !is_late(query));
            }
            let reaches_last_host = |query: &Query| {
                matches!(query, Query::Host { op: HostOp::PeerReach(reach), .. } if reach.address == "etcd-3")
            };
            rounds_with_test += usize::from(missing.iter().any(reaches_last_host));

            let results = world.drive(query_in_parallel(&missing, &cluster, &world, Span::seconds(5))).unwrap();
            missing.into_iter().zip(results).for_each(|(query, result)| known.add(query, result));
        }
    });
    assert!(was_delayed);
    assert_eq!(rounds_with_test, 1);
}
