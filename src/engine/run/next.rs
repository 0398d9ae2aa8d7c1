//! The next step of a run, computed from the plan and the state.

use crate::engine::event::{Outcome, RunOutcome};
use crate::engine::plan::types::{Hold, Plan, PlannedStep};
use crate::step::ReleaseWhen;

use super::reverted;
use super::state::{State, given_early};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Run the step with this index. It may release a hold before the steps inside are done.
    Step(usize),
    End(RunOutcome),
}

pub fn next(plan: &Plan, state: &State) -> Next {
    let worst = plan.steps.iter().filter_map(|step| state.steps.get(&step.path)).max();
    let worst = worst.copied().max((!state.broken.is_empty()).then_some(Outcome::Failed)).unwrap_or(Outcome::Done);
    if worst != Outcome::Done || state.stopping {
        if let Some(place) = owed_give_back(plan, state) {
            return Next::Step(place);
        }
        return Next::End(match worst {
            Outcome::InDoubt => RunOutcome::InDoubt,
            Outcome::Failed if only_give_backs_failed(plan, state) => RunOutcome::DoneUncleanly,
            Outcome::Failed if state.changes_began => RunOutcome::Failed,
            Outcome::Done if state.changes_began => RunOutcome::Stopped,
            Outcome::Done | Outcome::Failed => RunOutcome::Refused,
        });
    }
    // A release that an earlier process started may still take effect, so finish it before reacquiring the hold.
    let mut given_early = given_early(plan, state).into_iter();
    if let Some(hold) = given_early.find(|hold| !state.is_done(&plan.steps[hold.give].path)) {
        return Next::Step(hold.give);
    }
    match plan.steps.iter().position(|step| !state.is_done(&step.path)) {
        Some(place) => Next::Step(place),
        None => Next::End(RunOutcome::Done),
    }
}

/// The index of the innermost pending release that must run even after a failure.
fn owed_give_back(plan: &Plan, state: &State) -> Option<usize> {
    let is_owed = |hold: &Hold| {
        let has_ended = state.steps.contains_key(&plan.steps[hold.give].path);
        let is_due = hold.give_back == ReleaseWhen::Always || reverted::releases(plan, state, hold);
        is_due && state.is_begun(&plan.steps[hold.take]) && !has_ended
    };
    plan.holds().find(is_owed).map(|hold| hold.give)
}

/// All pending releases that must run even after a failure, innermost first.
pub(super) fn owed_give_backs<'p>(plan: &'p Plan, state: &State) -> Vec<&'p PlannedStep> {
    let mut state = state.clone();
    let mut found = Vec::new();
    while let Some(place) = owed_give_back(plan, &state) {
        state.steps.insert(plan.steps[place].path.clone(), Outcome::Done);
        found.push(&plan.steps[place]);
    }
    found
}

fn only_give_backs_failed(plan: &Plan, state: &State) -> bool {
    state.broken.is_empty() && plan.steps.iter().all(|step| state.is_done(&step.path) || step.gives_back())
}

/// The paths of the steps that remain, for `resume` to show.
pub fn remaining<'p>(plan: &'p Plan, state: &State) -> Vec<&'p str> {
    plan.steps.iter().filter(|step| !state.is_done(&step.path)).map(|step| step.path.as_str()).collect()
}
