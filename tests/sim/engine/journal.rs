//! Journals with missing, repeated or impossible records are rejected.

use proptest::prelude::*;

use super::*;
use etcdops::engine::event::{CallEnd, Outcome};

/// A restart of three members, whole.
fn whole() -> (Plan, Vec<Event>) {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let kept = KeptJournal::until(usize::MAX);
    carried_out(&world, &plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    (*plan, events.iter().map(|record| (**record).clone()).collect())
}

/// Completed events, and not only announced ones. Journals before format 3 have no verifications.
fn counts(kind: &EventKind) -> bool {
    !matches!(
        kind,
        EventKind::Locked { .. }
            | EventKind::CallStarted { .. }
            | EventKind::Baseline { .. }
            | EventKind::Verified { .. }
    )
}

#[test]
fn missing_or_repeated_record_is_rejected_with_its_position() {
    let (plan, events) = whole();
    State::try_from_events(&plan, &events).unwrap();
    for place in 0..events.len() - 1 {
        let told = &events[place].kind;
        let mut less = events.clone();
        less.remove(place);
        let (number, reason) = match State::try_from_events(&plan, &less) {
            Err(refused) => refused,
            Ok(_) if !counts(told) => continue,
            Ok(_) => panic!("without {told:?}"),
        };
        assert!(number > events[place].seq && !reason.is_empty(), "{number}: {reason}");
        let mut twice = events.clone();
        twice.insert(place, events[place].clone());
        let refused = State::try_from_events(&plan, &twice);
        assert_eq!(refused.err().map(|(number, _)| number), Some(events[place].seq), "{told:?} twice");
    }
}

fn steps(plan: &Plan) -> Vec<(String, Option<String>)> {
    let calls = plan.steps.iter().flat_map(|step| step.calls.iter().map(|call| (step.path.clone(), call.host.clone())));
    calls.collect()
}

fn kind(plan: &Plan, (what, which): (u8, usize)) -> EventKind {
    let calls = steps(plan);
    let (step, host) = calls[which % calls.len()].clone();
    match what {
        0 => EventKind::Confirmed { hash: String::new(), how: String::new(), from: 0 },
        1 => EventKind::Resumed { operator: operator(), adopted_from: None },
        2 => EventKind::Interrupted { how: String::new() },
        3 => EventKind::Ended { outcome: RunOutcome::Done, text: String::new() },
        4 => EventKind::HoldLost { step, host, text: String::new() },
        5 | 6 => EventKind::StepStarted { step },
        7 | 8 => EventKind::CallStarted { step, host, attempt: 1, before: Value::Null },
        9 | 10 => EventKind::CallEnded { step, host, end: CallEnd::Done { output: Value::Null, already: false } },
        11 => EventKind::StepEnded { step, outcome: Outcome::Failed },
        _ => EventKind::StepEnded { step, outcome: Outcome::Done },
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// Any records in any order: only valid successors are accepted, and they never describe a finished run that was not carried out.
    #[test]
    fn accepted_records_always_form_a_possible_run(drawn in prop::collection::vec((0_u8..14, 0_usize..12), 0..400)) {
        static WHOLE: std::sync::OnceLock<(Plan, Vec<Event>)> = std::sync::OnceLock::new();
        let (plan, events) = WHOLE.get_or_init(whole);
        let mut state = State::default();
        state.apply(plan, &events[0]);
        let mut consented = false;
        for drawn in drawn {
            let kind = kind(plan, drawn);
            if state.validate_event(plan, &kind).is_err() {
                continue;
            }
            let event = Event { seq: state.last_seq + 1, at: events[0].at, kind };
            state.apply(plan, &event);
            consented |= matches!(event.kind, EventKind::Confirmed { .. });
            let done: Vec<bool> = plan.steps.iter().map(|step| state.is_done(&step.path)).collect();
            let first_open = done.iter().position(|done| !done).unwrap_or(done.len());
            prop_assert!(state.ended != Some(RunOutcome::Done) || first_open == done.len());
            if let EventKind::StepStarted { step } = &event.kind {
                prop_assert!(consented);
                prop_assert_eq!(&plan.steps[first_open].path, step);
            }
        }
    }
}
