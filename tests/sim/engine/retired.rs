//! Runs of earlier releases resume, although runbooks can no longer contain their actions and parameters.

use super::*;
use crate::support::retired::{self, StoredCall};

const INTO: &str = "/var/lib/etcd/default.etcdops-earlier.new";

fn plan_stored_calls(world: &World, cluster: &ClusterConfig, calls: &[StoredCall]) -> Plan {
    let runbook = retired::format_placeholder_runbook(calls);
    let mut stored = json!(planned_with_files(world, cluster, "earlier", &[("earlier", &runbook)]).unwrap());
    retired::insert_stored_calls(&mut stored, calls);

    let plan: Plan = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(plan), stored, "the hash of a plan depends on its stored form");
    plan.regenerate_descriptions().unwrap()
}

/// Kills one run during each call, and resumes it.
fn assert_resumes(world: &World, cluster: &ClusterConfig, calls: &[StoredCall]) {
    let plan = plan_stored_calls(world, cluster, calls);

    for call in calls {
        let world = world.fork();
        let starts_call = |kind: &EventKind| matches!(kind, EventKind::CallStarted { step, .. } if step == call.step);
        let journal = killed_behind(&world, &plan, starts_call);

        let ending = carried_out(&world, &plan, &journal).unwrap();
        assert_eq!(ending.outcome, RunOutcome::Done, "killed in {}: {ending:?}", call.step);
    }
}

#[test]
fn a_restore_with_the_tool_of_this_or_another_host_resumes() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.take_backup("last");

    assert_resumes(&world, &cluster, &retired::restore_with_own_tool("last", INTO));
    assert_resumes(&world, &cluster, &retired::restore_on_helper("last", INTO));
}

#[test]
fn a_restore_with_the_tool_of_this_machine_resumes() {
    // The hosts of static pods have no tools.
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).static_pods().build();
    world.take_backup("last");

    assert_resumes(&world, &cluster, &retired::restore_with_lent_tool("last", INTO));
}

#[test]
fn a_run_that_renames_a_file_and_sets_its_owner_resumes() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    let call = |step, name, with| StoredCall::new(step, "etcd-1", name, &with);
    let calls = [
        call("write", "file.write", json!({ "path": "/etc/draft", "content": "x" })),
        call("own", "file.own", json!({ "path": "/etc/draft", "owner": "etcd:etcd", "mode": "600" })),
        call("move", "file.move", json!({ "from": "/etc/draft", "to": "/etc/notice" })),
    ];

    assert_resumes(&world, &cluster, &calls);
}

#[test]
fn a_runbook_cannot_use_retired_actions_or_parameters() {
    let dir = tempfile::tempdir().unwrap();
    for (action, retired_name) in [
        ("file.move: {from: /a, to: /b}", "file.move"),
        ("file.own: {path: /a, owner: etcd}", "file.own"),
        ("file.put: {tool: etcdutl}", "tool"),
        ("file.put: {backup: last, like: /a}", "like"),
    ] {
        let text = format!("title: Retired\nsteps: [{{id: only, hosts: etcd-1, do: {{{action}}}}}]\n");
        std::fs::write(dir.path().join("retired.yaml"), text).unwrap();

        let catalogue = Catalogue::open(dir.path()).unwrap();
        let error = catalogue.first_error(catalogue.entry("retired").unwrap()).unwrap();
        assert!(error.contains(retired_name), "{action}: {error}");
    }
}
