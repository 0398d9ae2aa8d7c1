//! The single prompt before the first change, and the warnings above it.

use crate::world::World;
use etcdops::cluster::version::Version;
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};
use etcdops::engine::run::state::State;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};
use serde_json::{Value, json};

use super::members::plan;

const VERSION: Version = Version::new(3, 5, 35);
const EVEN_VOTERS_WARNING: &str = "4 voters tolerate no more failures than 3";
const NO_TOLERANCE_WARNING: &str = "loses quorum if any voter fails";

/// Returns the short plan, and the kind of its only prompt.
fn render_with_prompt(
    size: usize,
    prepare: impl FnOnce(&World),
    runbook: &str,
    parameters: Value,
) -> (String, QuestionKind) {
    let (world, cluster) = World::of(VERSION, size).spare(1).build();
    prepare(&world);
    let plan = plan(&world, &cluster, runbook, parameters).unwrap();
    let [question] = list_questions(&plan, &State::default()).try_into().unwrap();
    (short::render(&plan, &View::new(200, Paint::PLAIN), QuestionText::FirstSentence), question.kind)
}

/// Returns the short plan of a command that needs only `y` as confirmation.
fn render_plan(size: usize, prepare: impl FnOnce(&World), runbook: &str, parameters: Value) -> String {
    let (text, kind) = render_with_prompt(size, prepare, runbook, parameters);
    assert_eq!(kind, QuestionKind::Plan, "{text}");
    text
}

fn render_removal(size: usize, prepare: impl FnOnce(&World)) -> String {
    render_plan(size, prepare, "remove-member", json!({ "member": format!("etcd-{size}"), "take_backup": false }))
}

#[test]
fn the_plan_warns_about_an_even_number_of_voters() {
    let grown = render_plan(3, |_| {}, "add-member", json!({ "host": "etcd-4", "take_backup": false }));
    assert!(grown.contains(EVEN_VOTERS_WARNING), "{grown}");
    let dead = json!({ "member": "etcd-3", "host": "etcd-4", "take_backup": false });
    for text in
        [render_removal(4, |_| {}), render_plan(3, |world| world.destroy_host("etcd-3"), "replace-member", dead)]
    {
        assert!(!text.contains("tolerate no more") && !text.contains(NO_TOLERANCE_WARNING), "{text}");
    }
}

#[test]
fn the_plan_warns_if_it_leaves_no_voter_to_spare() {
    let stopped = render_plan(3, |_| {}, "stop", json!({ "hosts": "etcd-3" }));
    for text in [render_removal(3, |_| {}), render_removal(4, |world| world.destroy_host("etcd-1")), stopped] {
        assert!(text.contains(NO_TOLERANCE_WARNING), "{text}");
    }

    let restarted = render_plan(3, |_| {}, "restart", json!({ "hosts": "etcd-3" }));
    // The backup does not cause this state.
    let (world, cluster) = World::of(VERSION, 3).build();
    world.destroy_host("etcd-3");
    let backup = plan(&world, &cluster, "backup", json!({})).unwrap();
    for text in [restarted, short::render(&backup, &View::new(200, Paint::PLAIN), QuestionText::FirstSentence)] {
        assert!(!text.contains(NO_TOLERANCE_WARNING), "{text}");
    }
}

#[test]
fn restarting_the_only_voter_needs_the_cluster_name() {
    let (text, kind) = render_with_prompt(1, |_| {}, "restart", json!({ "hosts": "etcd-1" }));
    assert_eq!(kind, QuestionKind::TypedPlan("sim".to_owned()));
    assert!(text.contains("Downtime   during step 1"), "{text}");
}

#[test]
fn a_healthy_member_is_identified_by_its_host_if_others_share_its_name() {
    let rename = |world: &World| (1..=3).for_each(|number| world.rename_member(&format!("etcd-{number}"), "default"));
    let text = render_plan(3, rename, "replace-member", json!({ "member": "etcd-3", "take_backup": false }));
    assert!(text.lines().next().unwrap().contains("etcd-3"), "{text}");
    assert!(text.lines().any(|line| line.starts_with("  ! ") && line.contains("etcd-3")), "{text}");
}

/// The bastion reaches the hosts over ssh, but no port of etcd. It must not stop a member whose role it cannot check.
#[test]
fn a_running_etcd_is_not_stopped_without_a_member_list() {
    let (world, mut cluster) = World::of(VERSION, 3).build();
    cluster.endpoints.clear();
    for host in &mut cluster.hosts {
        (host.client_url, host.peer_url) = (Some("http://nowhere:2379".to_owned()), None);
    }

    for (runbook, parameters) in
        [("stop", json!({ "hosts": "etcd-2" })), ("restart", json!({ "hosts": "etcd-1, etcd-2, etcd-3" }))]
    {
        let refusals = plan(&world, &cluster, runbook, parameters).unwrap_err();
        let [refusal] = refusals.as_slice() else { panic!("{runbook}: {refusals:#?}") };
        assert!(refusal.reason.contains("no member returned the member list"), "{refusal:#?}");
        assert_eq!(refusal.accept.as_deref(), Some("quorum"), "{refusal:#?}");
    }

    // Stopping a member that is already stopped is harmless.
    world.stop_etcd("etcd-2");
    plan(&world, &cluster, "stop", json!({ "hosts": "etcd-2" })).unwrap();
}
