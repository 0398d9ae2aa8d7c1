//! How the journal represents a stop that was reverted because it lost quorum.
//!
//! The calls that restart the member are recorded as further attempts of the stop, with a special value in `before`.
//! The stop then ends as failed. If the run is killed in between, a resume continues the revert.

use serde_json::{Value, json};

use super::state::{CallState, State};
use crate::engine::event::CallEnd;
use crate::engine::plan::types::{Hold, Plan, PlannedCall, PlannedStep, StepCall};
use crate::step::Risk;

const MARK: &str = "reverts";

/// The `before` of an attempt that reverts its call.
pub(super) fn revert_mark() -> Value {
    json!({ MARK: true })
}

pub(super) fn is_revert_mark(before: &Value) -> bool {
    before[MARK] == true
}

impl CallState {
    pub(super) fn is_reverted(&self) -> bool {
        self.reverting && matches!(self.end, Some(CallEnd::Failed { .. }))
    }
}

impl State {
    /// Whether a stop was reverted since the run was last started or resumed.
    pub fn has_reverted_stop(&self) -> bool {
        self.calls.values().any(CallState::is_reverted)
    }
}

fn is_freeze(call: &PlannedCall) -> bool {
    call.effects().freezes()
}

/// Returns the last change on the host before the stop, if it is a freeze that no hold releases.
pub(super) fn find_lasting_freeze<'p>(plan: &'p Plan, stop_path: &str, host: Option<&str>) -> Option<StepCall<'p>> {
    let earlier = plan.calls().take_while(|(step, _)| step.path != stop_path);
    let changes = earlier.filter(|(step, call)| step.risk > Risk::ReadOnly && call.host.as_deref() == host);
    let (step, call) = changes.last()?;

    (step.hold.is_none() && is_freeze(call)).then_some((step, call))
}

/// The calls that are made again before the next attempt of a reverted stop: its member may have become the leader,
/// and its host was thawed.
pub(super) fn find_calls_to_repeat<'p>(plan: &'p Plan, stop_path: &str, host: Option<&str>) -> Vec<StepCall<'p>> {
    let earlier: Vec<StepCall<'p>> = plan.calls().take_while(|(step, _)| step.path != stop_path).collect();
    let mut since_last_stop = earlier.into_iter().rev().take_while(|(_, call)| !call.takes_member_down);
    let leader_move = since_last_stop.find(|(_, call)| call.effects().former_leader().is_some());

    leader_move.into_iter().chain(find_lasting_freeze(plan, stop_path, host)).collect()
}

/// Whether the hold is a freeze that protects nothing any more, because the first change inside it was reverted.
pub(super) fn should_release(plan: &Plan, state: &State, hold: &Hold) -> bool {
    if !plan.steps[hold.acquire].calls.iter().all(is_freeze) {
        return false;
    }

    let inside = &plan.steps[hold.acquire + 1..hold.release];
    let Some(first_change) = inside.iter().find(|step| is_lasting_change(step)) else {
        return false;
    };
    first_change
        .calls
        .iter()
        .all(|call| state.call(&first_change.path, call.host.as_deref()).is_some_and(CallState::is_reverted))
}

/// Whether the step changes more than the leader.
fn is_lasting_change(step: &PlannedStep) -> bool {
    step.risk > Risk::ReadOnly && step.has_effect(|effects| effects.former_leader().is_none())
}
