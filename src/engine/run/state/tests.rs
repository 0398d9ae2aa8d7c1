use serde_json::{Value, json};

use super::{CallState, State, find_service_calls_to_recheck};
use crate::engine::event::{CallEnd, Outcome};
use crate::engine::plan::sample;
use crate::engine::plan::types::{Plan, PlannedStep};
use crate::step::Risk;

fn offline_backup_plan() -> Plan {
    let on_host = |action: &str| sample::step(action, Risk::Change, vec![sample::call(Some("etcd-2"), action, action)]);
    let steps = ["service.stop", "host.run", "service.start"].map(on_host).to_vec();
    Plan { steps, ..sample::plan() }
}

/// The state after the first `count` steps.
fn state_after(plan: &Plan, count: usize) -> State {
    let mut state = State::default();
    for step in &plan.steps[..count] {
        let end = CallEnd::Done { output: Value::Null, already: false };
        let host = step.calls[0].host.clone();
        state
            .calls
            .insert((step.path.clone(), host), CallState { attempts: 1, end: Some(end), ..CallState::default() });
        state.steps.insert(step.path.clone(), Outcome::Done);
    }
    state
}

fn steps_to_recheck<'p>(plan: &'p Plan, state: &State) -> Vec<&'p str> {
    find_service_calls_to_recheck(plan, state).into_iter().map(|(step, _)| step.path.as_str()).collect()
}

#[test]
fn stop_is_rechecked_while_a_step_needs_it() {
    let mut plan = offline_backup_plan();
    assert_eq!(steps_to_recheck(&plan, &state_after(&plan, 0)), [""; 0]);
    assert_eq!(steps_to_recheck(&plan, &state_after(&plan, 1)), ["service.stop"], "the copy comes next");
    assert_eq!(steps_to_recheck(&plan, &state_after(&plan, 2)), [""; 0], "etcd is started next");
    plan.steps[0].calls[0] = sample::call_with(Some("etcd-2"), "service.stop", json!({ "fence": true }), "fence");
    assert_eq!(steps_to_recheck(&plan, &state_after(&plan, 1)), [""; 0], "nothing starts it behind a fence");
}

#[test]
fn start_is_rechecked_until_the_run_ends() {
    let mut plan = offline_backup_plan();
    plan.steps.push(sample::step("wait", Risk::ReadOnly, vec![sample::call(None, "wait", "wait")]));
    assert_eq!(steps_to_recheck(&plan, &state_after(&plan, 3)), ["service.start"]);
    assert_eq!(steps_to_recheck(&plan, &state_after(&plan, 4)), [""; 0]);
}

#[test]
fn resume_preview_includes_repeated_steps() {
    let plan = sample::plan();
    let open = |state: &State| -> Vec<String> {
        let open = plan.steps.iter().filter(|step| !state.is_done(&step.path));
        open.map(|step: &PlannedStep| step.path.rsplit('/').next().unwrap().to_owned()).collect()
    };
    // Its second step has taken a hold; the third has failed, and etcd was started again.
    let mut failed = state_after(&plan, 4);
    failed.steps.insert(plan.steps[2].path.clone(), Outcome::Failed);
    failed.calls.clear();
    assert_eq!(open(&failed), ["start"]);
    assert_eq!(open(&failed.preview_resume(&plan, [])), ["stop", "start", "give-back"]);
    let leader = (&plan.steps[0], &plan.steps[0].calls[0]);
    assert_eq!(open(&failed.preview_resume(&plan, [leader])), ["leader", "stop", "start", "give-back"]);
}
