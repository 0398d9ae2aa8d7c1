//! Commands on stopped members: `start` waits until they serve, other commands leave them stopped, and `stop` can stop
//! a whole cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::world::World;
use etcdops::base::id::RunId;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::observed::LastKnownState;
use etcdops::cluster::version::Version;
use etcdops::engine::event::{CallEnd, EventKind};
use etcdops::engine::plan::request::{Refusal, Request};
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};
use etcdops::engine::run::prepare::prepare_plan;
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};
use serde_json::{Value, json};

use super::harness::{MemoryJournal, auto_confirm, is_done, run_observed};
use super::members::plan;

const VERSIONS: [Version; 3] = [Version::new(3, 4, 23), Version::new(3, 5, 35), Version::new(3, 7, 3)];
const ALL: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Runs the plan. Asserts that it succeeds, and that its models match the world at every step.
#[track_caller]
fn run_to_success(world: &World, plan: &Plan) -> MemoryJournal {
    let journal = MemoryJournal::default();
    let (result, mismatches, _) = run_observed(world, &auto_confirm(plan), &journal);
    let text = journal.text();
    assert!(is_done(result.as_ref()) && mismatches.is_empty(), "{result:?} {mismatches:?}\n{text}");
    journal
}

/// The message in the output of a finished step.
fn step_message(journal: &MemoryJournal, step: &str) -> Option<String> {
    let events = journal.events();
    events.iter().find_map(|event| match &event.kind {
        EventKind::CallEnded { step: at, end: CallEnd::Done { output, .. }, .. } if at == step => {
            output["says"].as_str().map(str::to_owned)
        }
        _ => None,
    })
}

fn all_stopped(version: Version) -> (World, ClusterConfig) {
    let (world, cluster) = World::of(version, 3).spare(1).build();
    world.allow_quorum_loss();
    for host in ALL {
        world.stop_etcd(host);
    }
    (world, cluster)
}

#[test]
fn starting_all_members_waits_until_they_serve() {
    for version in VERSIONS {
        let (world, cluster) = all_stopped(version);
        let plan = plan(&world, &cluster, "start", json!({ "hosts": ALL.join(",") })).unwrap();
        let journal = run_to_success(&world, &plan);
        assert_eq!(world.model().healthy_voters(), 3, "{version}\n{}", journal.text());
        assert_eq!(step_message(&journal, "served").as_deref(), Some("they serve"), "{version}");
    }
}

#[test]
fn starting_a_minority_succeeds_and_names_the_missing_members() {
    for version in VERSIONS {
        let (world, cluster) = all_stopped(version);
        let one = plan(&world, &cluster, "start", json!({ "hosts": "etcd-1" })).unwrap();
        let journal = run_to_success(&world, &one);
        assert_eq!(
            step_message(&journal, "served").as_deref(),
            Some("1 of 3 members run and wait for a quorum, which needs 2; start etcd on: etcd-2, etcd-3"),
            "{version}"
        );

        // The second member completes the quorum.
        let two = plan(&world, &cluster, "start", json!({ "hosts": "etcd-2" })).unwrap();
        let journal = run_to_success(&world, &two);
        assert_eq!(world.model().healthy_voters(), 2, "{version}\n{}", journal.text());
    }
}

#[test]
fn the_forecast_of_a_start_counts_a_member_that_only_lacks_a_quorum() {
    let (world, cluster) = World::of(VERSIONS[0], 3).build();
    world.allow_quorum_loss();
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
    }
    world.advance(Duration::from_secs(10));

    let plan = plan(&world, &cluster, "start", json!({ "hosts": "etcd-3" })).unwrap();
    let text = short::render(&plan, &View::new(200, Paint::PLAIN), QuestionText::FirstSentence);
    assert!(text.contains("Downtime   until step 1 is done"), "{text}");
    assert!(text.contains("●●○ 2 of 3 afterwards"), "{text}");
    let after = plan.steps[0].model_after.as_ref().unwrap();
    assert!(!after.has_quorum(), "only the forecast may count the running member: {after:?}");

    run_to_success(&world, &plan);
    assert_eq!(world.model().healthy_voters(), 2);
}

/// Plans as if the operator had passed `--accept` for this guard.
fn plan_with_accepted_guard(
    world: &World,
    cluster: &ClusterConfig,
    runbook: &str,
    parameters: Value,
    guard: &str,
) -> Result<Box<Plan>, Vec<Refusal>> {
    let catalogue = Catalogue::embedded();
    let parameters: BTreeMap<String, Value> = serde_json::from_value(parameters).unwrap();
    let request = Request {
        name: runbook,
        runbook: &catalogue.load(runbook).unwrap().runbook,
        includes: &|name| Err(format!("nothing is included: {name}")),
        cluster,
        parameters: &parameters,
        run: &RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
        dead: &[],
        remembered: &LastKnownState::default(),
        is_urgent: false,
        accept: &[guard.to_owned()],
    };
    world.drive(prepare_plan(&request, world)).unwrap()
}

#[test]
fn stopping_a_whole_cluster_needs_the_cluster_name() {
    for version in VERSIONS {
        let (world, cluster) = World::of(version, 3).build();
        let hosts = json!({ "hosts": ALL.join(",") });
        let refusals = plan(&world, &cluster, "stop", hosts.clone()).unwrap_err();
        assert!(refusals[0].reason.contains("quorum would be lost"), "{refusals:#?}");
        assert_eq!(refusals[0].accept.as_deref(), Some("quorum"));
        plan_with_accepted_guard(&world, &cluster, "stop", hosts.clone(), "disk").unwrap_err();

        let plan = plan_with_accepted_guard(&world, &cluster, "stop", hosts, "quorum").unwrap();
        assert_eq!(plan.accepted, ["quorum"]);
        let questions = list_questions(&plan, &State::default());
        assert_eq!(questions[0].kind, QuestionKind::TypedPlan("sim".to_owned()));
        let text = short::render(&plan, &View::new(200, Paint::PLAIN), QuestionText::FirstSentence);
        assert!(text.contains("○○○ 0 of 3 afterwards"), "{text}");

        world.allow_quorum_loss();
        run_to_success(&world, &plan);
        assert_eq!(world.model().healthy_voters(), 0, "{version}");
    }
}

#[test]
fn debug_logging_starts_nothing_that_is_stopped() {
    for (version, runbook) in VERSIONS.iter().flat_map(|version| {
        let both = ["debug-log-on", "debug-log-off"];
        both.map(|runbook| (*version, runbook))
    }) {
        let (world, cluster) = World::of(version, 5).build();
        if runbook == "debug-log-off" {
            (1..=5).for_each(|number| world.enable_debug_log(&format!("etcd-{number}"), Duration::from_hours(4)));
        }
        world.stop_etcd("etcd-1");
        let starts = world.start_count("etcd-1");

        let plan = plan(&world, &cluster, runbook, json!({})).unwrap();
        let text = run_to_success(&world, &plan).text();
        assert_eq!(world.start_count("etcd-1"), starts, "{version} {runbook}\n{text}");
        assert_eq!(world.model().healthy_voters(), 4, "{version} {runbook}");

        let warnings = plan.summary.warnings.iter().filter(|text| text.contains("etcd is not running on etcd-1"));
        assert_eq!(warnings.count(), usize::from(runbook == "debug-log-on"));
    }
}

#[test]
fn an_absent_host_does_not_prevent_debug_logging_on_the_others() {
    let (world, cluster) = World::of(VERSIONS[0], 3).build();
    world.destroy_host("etcd-2");
    let refusals = plan(&world, &cluster, "debug-log-on", json!({})).unwrap_err();
    let hint = refusals[0].hint.clone().unwrap_or_default().to_string();
    assert!(hint.ends_with("to skip etcd-2, name only the other hosts: etcd-1 etcd-3"), "{refusals:#?}");

    let plan = plan(&world, &cluster, "debug-log-on", json!({ "hosts": "etcd-1,etcd-3" })).unwrap();
    run_to_success(&world, &plan);
}
