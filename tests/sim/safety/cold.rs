//! The checks of `backup --offline` before it stops etcd, and the state of etcd after an abandoned run.

use std::path::Path;
use std::time::Duration;

use crate::world::Ending as End;
use etcdops::base::duration::Span;
use etcdops::engine::event::EventKind;
use etcdops::engine::plan::types::{Plan, PlannedCall};
use etcdops::engine::run::confirmation::{Question, QuestionKind, list_questions};
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;

use super::Sweep;
use super::harness::{Record, agreed, is_done, live_truly};
use super::scenarios::{self, Clusters, Scenario};

/// The time that an abandoned run is left alone after its hosts should have started etcd again.
const MARGIN: Duration = Duration::from_secs(3600);

impl Sweep<'_> {
    /// Killed, and never resumed: the host automatically restarts an etcd that was stopped only temporarily.
    pub(super) fn never_resumed(&self) {
        let stops = self.plan.calls().filter_map(|(_, call)| Some((call.host.as_ref()?, starts_again_after(call)?)));
        let stops: Vec<(&String, Duration)> = stops.collect();
        let Some(longest) = stops.iter().map(|(_, after)| *after).max() else {
            return;
        };
        for (most, moment) in self.moments.iter().enumerate().skip(1) {
            self.tally.case();
            let world = moment.world.fork();
            world.pass(longest + MARGIN);
            let mut wrong = world.check_end(End::Unfinished, self.scenario.kept);
            let down = stops.iter().filter(|(host, _)| world.member_id(host).is_none());
            wrong.extend(down.map(|(host, _)| format!("etcd on {host} is still stopped")));
            if !wrong.is_empty() {
                let what = format!("killed at record {most}, never resumed");
                self.tally.fail(self.scenario, &what, &wrong.join("; "), None);
            }
        }
    }
}

/// For a temporary stop: the time after which the host automatically starts etcd again.
fn starts_again_after(call: &PlannedCall) -> Option<Duration> {
    let after: Option<Span> = serde_json::from_value(call.action.with["start_again_after"].clone()).unwrap();
    after.map(|span| span.0)
}

/// Temporary stops after which the host may start etcd while a step inside still works on its data. The time of a cold copy does not count.
pub(super) fn start_too_early(plan: &Plan) -> Vec<String> {
    let mut found = Vec::new();
    for hold in plan.holds() {
        let inside = plan.steps[hold.acquire + 1..hold.release].iter();
        let inside = inside.filter(|step| step.calls.iter().all(|call| call.action.name != "backup.copy"));
        let longest: Duration = inside.filter_map(|step| step.timeout).map(|span| span.0).sum();
        let take = &plan.steps[hold.acquire];
        if take.calls.iter().filter_map(starts_again_after).any(|after| after <= longest) {
            found.push(format!("{}: the host may start etcd before the steps inside have ended", take.path));
        }
    }
    found
}

fn offline() -> Vec<Scenario> {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let mut all = scenarios::build(&catalogue, Clusters::All, |it| it.name == "backup-offline" && !it.refused);
    // Of one that runs: of others nothing is asked.
    all.retain(|scenario| scenario.world.member_id("etcd-1").is_some());
    assert!(!all.is_empty());
    all
}

/// The cluster stops serving if the member is one of two that are left, or the only one.
#[test]
fn a_cold_copy_that_costs_the_quorum_is_agreed_to_by_name() {
    for scenario in offline() {
        let plan = scenario.job().plan(&scenario.world, 1).unwrap();
        let questions = list_questions(&plan, &State::default());
        let typed = |question: &Question| matches!(question.kind, QuestionKind::TypedPlan(_));
        let costs_quorum = scenario.label == "while another one is down" || scenario.size == 1;
        assert_eq!(questions.iter().any(typed), costs_quorum, "{scenario}");
    }
}

/// When the stop begins, another member leads.
#[test]
fn the_leader_hands_over_before_it_is_stopped_for_a_copy() {
    for mut scenario in offline() {
        if scenario.size == 1 || !scenario.label.is_empty() {
            continue;
        }
        let world = scenario.world.fork();
        let leader = world.leader().expect("somebody leads");
        scenario.parameters.insert("host".to_owned(), leader.clone().into());
        let plan = scenario.job().plan(&world, 1).unwrap();
        let record = Record::default();
        let (ending, lies, moments) = live_truly(&world, &agreed(&plan), &record);
        assert!(is_done(ending.as_ref()) && lies.is_empty(), "{scenario}: {ending:?} {lies:?}");
        let stops = record.events().iter().position(
            |event| matches!(&event.kind, EventKind::CallStarted { step, .. } if step.ends_with("/stopped/hold")),
        );
        let led_by = moments[stops.expect("it is stopped")].world.leader();
        assert!(led_by.is_some() && led_by.as_ref() != Some(&leader), "{scenario}: {led_by:?}");
    }
}
