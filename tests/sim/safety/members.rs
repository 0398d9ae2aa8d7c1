//! Membership changes with ambiguous member names, and with a member whose member list lags behind.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::world::World;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::version::Version;
use etcdops::engine::event::EventKind;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::driver::RunResult;
use etcdops::engine::runbook::catalogue::Catalogue;
use serde_json::{Value, json};

use super::harness::{Interruption, Job, MemoryJournal, auto_confirm, is_done, run_observed, run_or_resume};

const VERSION: Version = Version::new(3, 5, 35);

pub(super) fn plan(
    world: &World,
    cluster: &ClusterConfig,
    runbook: &str,
    parameters: Value,
) -> Result<Plan, Vec<Refusal>> {
    let catalogue = Catalogue::embedded();
    let includes = |name: &str| {
        let found = catalogue.load(name).map(|found| found.runbook.clone());
        found.map_err(|error| error.to_string())
    };
    let parameters: BTreeMap<String, Value> = serde_json::from_value(parameters).unwrap();
    let job = Job {
        name: runbook,
        runbook: &catalogue.load(runbook).unwrap().runbook,
        includes: &includes,
        cluster,
        parameters: &parameters,
        dead: &[],
    };
    job.plan(world, 1)
}

fn run_plan(world: &World, plan: &Plan) -> (Option<RunResult>, String) {
    let journal = MemoryJournal::default();
    let result = run_or_resume(world, &auto_confirm(plan), &journal, Interruption::None);
    (result, journal.text())
}

/// Sorted by name.
fn member_names(world: &World) -> Vec<String> {
    let mut names: Vec<String> = world.members().into_iter().map(|member| member.name).collect();
    names.sort();
    names
}

/// The member on host etcd-1 is named etcd-3, and the member on host etcd-3 is named etcd-b.
fn cluster_with_swapped_names() -> (World, ClusterConfig) {
    let (world, cluster) = World::of(VERSION, 4).build();
    world.rename_member("etcd-3", "etcd-b");
    world.rename_member("etcd-1", "etcd-3");
    assert_eq!(member_names(&world), ["etcd-2", "etcd-3", "etcd-4", "etcd-b"]);
    (world, cluster)
}

#[test]
fn remove_member_does_not_confuse_a_host_with_a_member_of_that_name() {
    let id = cluster_with_swapped_names().0.member_id("etcd-3").unwrap().to_string();
    for identifier in ["etcd-b", id.as_str()] {
        let (world, cluster) = cluster_with_swapped_names();
        let parameters = json!({ "member": identifier, "take_backup": false });
        let plan = plan(&world, &cluster, "remove-member", parameters).unwrap();
        assert_eq!(plan.parameters["member"], id);
        let (result, text) = run_plan(&world, &plan);
        assert!(is_done(result.as_ref()), "{result:?}\n{text}");
        assert_eq!(member_names(&world), ["etcd-2", "etcd-3", "etcd-4"], "{identifier}");
        assert_eq!(world.member_id("etcd-3"), None, "{identifier}");
    }
}

#[test]
fn an_ambiguous_member_is_refused_with_the_ids_to_use() {
    let assert_refused = |world: &World, cluster: &ClusterConfig, runbook: &str, identifier: &str| {
        let before = world.state_summary();
        let changes = world.change_count();
        let mut parameters = json!({ "member": identifier, "take_backup": false });
        if runbook == "update-member" {
            parameters["peer_url"] = json!("http://etcd-3:2390");
        }

        let refusals = plan(world, cluster, runbook, parameters).unwrap_err();
        let [refusal] = refusals.as_slice() else {
            panic!("{refusals:?}");
        };
        assert!(!refusal.is_usage_error, "{refusal:?}");
        assert!(refusal.reason.contains("may mean"), "{refusal:?}");
        for host in ["etcd-1", "etcd-3"] {
            let id = world.member_id(host).unwrap().to_string();
            assert!(refusal.reason.contains(&id) && refusal.reason.contains(host), "{refusal:?}");
            assert!(refusal.hint.as_ref().unwrap().to_string().contains(&id), "{refusal:?}");
        }
        assert_eq!((world.state_summary(), world.change_count()), (before, changes));
    };

    // `etcd-3` is the name of one member, and the host of another.
    let (world, cluster) = cluster_with_swapped_names();
    // Two members have the same name.
    let (twins, twin_cluster) = World::of(VERSION, 3).build();
    for host in ["etcd-1", "etcd-3"] {
        twins.rename_member(host, "twin");
    }

    for runbook in ["remove-member", "replace-member", "update-member", "promote-member"] {
        assert_refused(&world, &cluster, runbook, "etcd-3");
        assert_refused(&twins, &twin_cluster, runbook, "twin");
    }
}

#[test]
fn restart_selects_members_by_host() {
    let (world, cluster) = cluster_with_swapped_names();
    let plan = plan(&world, &cluster, "restart", json!({ "hosts": "etcd-1,etcd-3" })).unwrap();
    let (result, text) = run_plan(&world, &plan);
    assert!(is_done(result.as_ref()), "{result:?}\n{text}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn a_removal_waits_until_every_member_has_applied_it() {
    let run_with_lag = |seconds: u64| {
        let (world, cluster) = World::of(VERSION, 4).build();
        let parameters = json!({ "member": "etcd-4", "take_backup": false });
        let plan = plan(&world, &cluster, "remove-member", parameters).unwrap();
        world.freeze_member_list("etcd-2", Duration::from_secs(seconds));
        run_plan(&world, &plan)
    };

    let (result, text) = run_with_lag(30);
    assert!(is_done(result.as_ref()), "{result:?}\n{text}");

    let (result, text) = run_with_lag(3600);
    assert!(!is_done(result.as_ref()), "{text}");
    assert!(text.contains("the member list of etcd-2 differs"), "{text}");
}

#[test]
fn leadership_moves_before_the_leader_is_removed() {
    let (world, cluster) = World::of(VERSION, 3).build();
    let leader = world.leader().expect("the cluster has a leader");
    let parameters = json!({ "member": leader, "take_backup": false });
    let plan = plan(&world, &cluster, "remove-member", parameters).unwrap();

    let journal = MemoryJournal::default();
    let (result, mismatches, checkpoints) = run_observed(&world, &auto_confirm(&plan), &journal);
    assert!(is_done(result.as_ref()) && mismatches.is_empty(), "{result:?} {mismatches:?}");

    let removes = journal
        .events()
        .iter()
        .position(|event| matches!(&event.kind, EventKind::CallStarted { step, .. } if step.ends_with("/remove")));
    let new_leader = checkpoints[removes.expect("the run removes the member")].world.leader();
    assert!(new_leader.is_some_and(|host| host != leader), "{leader} still leads");
    assert!(!member_names(&world).contains(&leader));
}
