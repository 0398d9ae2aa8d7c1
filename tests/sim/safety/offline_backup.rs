//! The checks of `backup --offline` before it stops etcd, and the state of etcd after an abandoned run.

use std::path::Path;
use std::time::Duration;

use crate::world::RunStatus;
use etcdops::base::duration::Span;
use etcdops::engine::event::EventKind;
use etcdops::engine::plan::types::{Plan, PlannedCall};
use etcdops::engine::run::confirmation::{Question, QuestionKind, list_questions};
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;

use super::Sweep;
use super::harness::{MemoryJournal, auto_confirm, is_done, run_observed};
use super::scenarios::{self, Clusters, Scenario};

/// How long the world runs on after the hosts should have restarted etcd.
const MARGIN: Duration = Duration::from_secs(3600);

impl Sweep<'_> {
    /// If a run is killed and never resumed, each host must restart an etcd that was stopped only temporarily.
    pub(super) fn check_stopped_members_restart(&self) {
        let stops = self.plan.calls().filter_map(|(_, call)| Some((call.host.as_ref()?, restart_delay(call)?)));
        let stops: Vec<(&String, Duration)> = stops.collect();
        let Some(longest) = stops.iter().map(|(_, after)| *after).max() else {
            return;
        };

        for (position, checkpoint) in self.checkpoints.iter().enumerate().skip(1) {
            self.tally.count_case();
            let world = checkpoint.world.fork();
            world.advance(longest + MARGIN);

            let mut violations = world.check_final_state(RunStatus::Unfinished, self.scenario.kept_overrides);
            let down = stops.iter().filter(|(host, _)| world.member_id(host).is_none());
            violations.extend(down.map(|(host, _)| format!("etcd on {host} is still stopped")));
            if !violations.is_empty() {
                let case = format!("killed at record {position}, never resumed");
                self.tally.fail(self.scenario, &case, &violations.join("; "), None);
            }
        }
    }
}

/// The delay after which the host restarts etcd, if the call is a temporary stop.
fn restart_delay(call: &PlannedCall) -> Option<Duration> {
    let after: Option<Span> = serde_json::from_value(call.action.with["start_again_after"].clone()).unwrap();
    after.map(|span| span.0)
}

/// Finds temporary stops whose restart timer can fire while a step still works on the data directory. The timeout of
/// `backup.copy` is not counted.
pub(super) fn find_early_restart_timers(plan: &Plan) -> Vec<String> {
    let mut found = Vec::new();
    for hold in plan.holds() {
        let inside = plan.steps[hold.acquire + 1..hold.release].iter();
        let inside = inside.filter(|step| step.calls.iter().all(|call| call.action.name != "backup.copy"));
        let longest: Duration = inside.filter_map(|step| step.timeout).map(|span| span.0).sum();
        let acquire = &plan.steps[hold.acquire];
        if acquire.calls.iter().filter_map(restart_delay).any(|after| after <= longest) {
            found.push(format!(
                "{}: the host may restart etcd before the steps in the hold have finished",
                acquire.path
            ));
        }
    }
    found
}

fn offline_backup_scenarios() -> Vec<Scenario> {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let mut all = scenarios::build(&catalogue, Clusters::All, |it| it.name == "backup-offline" && !it.refused);
    // Keep only running members, because a stopped one needs no confirmation.
    all.retain(|scenario| scenario.world.member_id("etcd-1").is_some());
    assert!(!all.is_empty());
    all
}

/// The stop causes an outage if the member is the only one, or one of the two that are left.
#[test]
fn an_offline_backup_that_loses_quorum_needs_the_cluster_name() {
    for scenario in offline_backup_scenarios() {
        let plan = scenario.job().plan(&scenario.world, 1).unwrap();
        let questions = list_questions(&plan, &State::default());
        let is_typed = |question: &Question| matches!(question.kind, QuestionKind::TypedPlan(_));
        let costs_quorum = scenario.label == "while another one is down" || scenario.size == 1;
        assert_eq!(questions.iter().any(is_typed), costs_quorum, "{scenario}");
    }
}

#[test]
fn leadership_moves_before_the_leader_is_stopped_for_a_backup() {
    for mut scenario in offline_backup_scenarios() {
        if scenario.size == 1 || !scenario.label.is_empty() {
            continue;
        }

        let world = scenario.world.fork();
        let leader = world.leader().expect("the cluster has a leader");
        scenario.parameters.insert("host".to_owned(), leader.clone().into());
        let plan = scenario.job().plan(&world, 1).unwrap();

        let journal = MemoryJournal::default();
        let (result, mismatches, checkpoints) = run_observed(&world, &auto_confirm(&plan), &journal);
        assert!(is_done(result.as_ref()) && mismatches.is_empty(), "{scenario}: {result:?} {mismatches:?}");

        let stops = journal.events().iter().position(
            |event| matches!(&event.kind, EventKind::CallStarted { step, .. } if step.ends_with("/stopped/hold")),
        );
        let new_leader = checkpoints[stops.expect("the run stops etcd")].world.leader();
        assert!(new_leader.is_some() && new_leader.as_ref() != Some(&leader), "{scenario}: {new_leader:?}");
    }
}
