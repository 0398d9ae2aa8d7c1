use serde_json::json;

use super::*;
use crate::op::{CallError, Fault, Observation};
use crate::step::membership::tests::{ActionTestExt, with_context};

/// A voter on the reachable host `etcd-NUMBER`.
fn voter(number: u64, db_free_percent: i64) -> Candidate {
    let name = format!("etcd-{number}");
    let host = Some(name.clone());
    let member = ExpectedMember { id: Some(Id(number)), name, host, learner: false, down: false, db_free_percent };
    Candidate { member, is_measured: true, can_stop: true }
}

fn learner(number: u64, db_free_percent: i64) -> Candidate {
    let mut candidate = voter(number, db_free_percent);
    candidate.member.learner = true;
    candidate
}

fn unreachable(candidate: Candidate) -> Candidate {
    Candidate { is_measured: false, can_stop: false, ..candidate }
}

fn request() -> DefragSelection {
    DefragSelection { min_gain: 10, ..DefragSelection::default() }
}

#[test]
fn a_member_below_the_minimum_gain_is_skipped_and_needs_no_disk_space() {
    let selection = request().select_members(&[voter(1, 9), voter(2, 10)], &[]);

    assert_eq!(selection.skipped, ["1"]);
    assert_eq!(selection.measured, ["etcd-1", "etcd-2"]);
    assert_eq!(selection.checked, ["etcd-2"]);
    assert_eq!(selection.no_gain, "");
    assert_eq!(selection.briefing.result, "Defragmented 2");
    assert_eq!(selection.briefing.next_steps[0].command, "etcdops defrag etcd-1 --min-gain 0");
}

#[test]
fn no_member_is_skipped_after_a_compaction() {
    let selection = DefragSelection { compact: true, ..request() }.select_members(&[voter(1, 0)], &[]);

    assert_eq!(selection.min_gain, 0);
    assert!(selection.skipped.is_empty());
}

#[test]
fn a_learner_that_cannot_be_stopped_is_left_out() {
    let candidates = [learner(1, 50), unreachable(learner(2, 50)), unreachable(learner(3, 0)), voter(4, 50)];
    let selection = request().select_members(&candidates, &[]);

    assert_eq!(selection.learners, ["1"]);
    assert_eq!(selection.briefing.result, "Defragmented 4, 1");
    let [left_out] = selection.briefing.incomplete.as_slice() else { panic!("{selection:?}") };
    assert!(left_out.ends_with("running learner: etcd-2."), "{left_out}");
}

#[test]
fn a_plan_without_work_gives_both_reasons() {
    let selection = request().select_members(&[voter(1, 0), unreachable(learner(2, 50))], &[]);

    assert_eq!(selection.no_gain, "Less than 10% is reclaimable on etcd-1; nothing to do");
    assert!(selection.no_access.ends_with("unreachable host: etcd-2"), "{selection:?}");
    assert_eq!(selection.briefing.result, "");
}

#[test]
fn a_member_that_is_down_is_left_out_only_if_all_were_requested() {
    let down = [ExpectedMember { down: true, ..voter(2, 50).member }];
    let count_left_out = |all, recovering| {
        let request = DefragSelection { all, recovering, ..request() };
        request.select_members(&[voter(1, 50)], &down).briefing.incomplete.len()
    };

    assert_eq!(count_left_out(true, false), 1);
    assert_eq!(count_left_out(false, false), 0);
    assert_eq!(count_left_out(true, true), 0);
}

#[test]
fn disk_space_is_checked_before_the_first_compaction() {
    let candidates = [voter(3, 0), voter(1, 0), unreachable(voter(2, 0))];
    let selection = DefragSelection { compact: true, ..request() }.select_members(&candidates, &[]);

    assert_eq!(selection.compaction_order, ["1", "2", "3"]);
    let checked = vec!["etcd-3".to_owned(), "etcd-1".to_owned()];
    assert_eq!(selection.compactions["1"], Compaction { keep: 2, checked });
    assert_eq!(selection.compactions["3"], Compaction { keep: 0, checked: Vec::new() });
}

#[test]
fn a_recovery_compacts_new_members_by_name() {
    let mut created = voter(2, 100);
    created.member.id = None;
    let request = DefragSelection { compact: true, recovering: true, ..request() };

    assert_eq!(request.order_compactions(&[created, voter(3, 0), voter(1, 0)]), ["1", "etcd-2", "3"]);
}

#[test]
fn a_host_that_cannot_be_inspected_causes_a_warning() {
    let member =
        json!({"id": "1", "name": "a", "host": "etcd-1", "learner": false, "down": false, "db_free_percent": 50});
    let request = DefragSelection { members: vec!["1".to_owned()], expected: json!([member]).to_string(), ..request() };
    let failed = Observation::Failed(CallError::new(Fault::Timeout, "inspect the service", "etcd-1", "timed out"));

    with_context(|context| {
        let output = request.probe_with(context, None, &[failed]).unwrap();
        assert_eq!(output["measured"], json!([]));
        assert!(output["warnings"][0].as_str().unwrap().starts_with("Free disk space on a could not be checked."));

        let dead_hosts = ["etcd-1".to_owned()];
        assert_eq!(request.queries(&StepContext { dead_hosts: &dead_hosts, ..*context }), []);

        let unknown = DefragSelection { members: vec!["2".to_owned()], ..request.clone() };
        assert!(matches!(unknown.probe_with(context, None, &[]), Err(NotDone::Unknown(_))));
    });
}
