//! The next step of a run, computed from the plan and the state.

use crate::engine::event::{Outcome, RunOutcome};
use crate::engine::plan::types::{Hold, Plan, PlannedStep};
use crate::step::ReleaseWhen;

use super::reverted;
use super::state::{State, find_early_releases};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Run the step with this index. It may release a hold before the steps inside are done.
    Step(usize),
    End(RunOutcome),
}

pub fn choose_next(plan: &Plan, state: &State) -> Next {
    let worst = plan.steps.iter().filter_map(|step| state.steps.get(&step.path)).max();
    let worst =
        worst.copied().max((!state.broken_promises.is_empty()).then_some(Outcome::Failed)).unwrap_or(Outcome::Done);
    if worst != Outcome::Done || state.stopping {
        if let Some(index) = find_due_release(plan, state) {
            return Next::Step(index);
        }
        return Next::End(match worst {
            Outcome::InDoubt => RunOutcome::InDoubt,
            Outcome::Failed if only_releases_failed(plan, state) => RunOutcome::DoneUncleanly,
            Outcome::Failed if state.changes_began => RunOutcome::Failed,
            Outcome::Done if state.changes_began => RunOutcome::Stopped,
            Outcome::Done | Outcome::Failed => RunOutcome::Refused,
        });
    }
    // A release that an earlier process started may still take effect, so finish it before reacquiring the hold.
    let mut released_early = find_early_releases(plan, state).into_iter();
    if let Some(hold) = released_early.find(|hold| !state.is_done(&plan.steps[hold.release].path)) {
        return Next::Step(hold.release);
    }
    match plan.steps.iter().position(|step| !state.is_done(&step.path)) {
        Some(index) => Next::Step(index),
        None => Next::End(RunOutcome::Done),
    }
}

/// The index of the innermost pending release that must run even after a failure.
fn find_due_release(plan: &Plan, state: &State) -> Option<usize> {
    let needs_release = |hold: &Hold| {
        let has_ended = state.steps.contains_key(&plan.steps[hold.release].path);
        let is_due = hold.release_when == ReleaseWhen::Always || reverted::should_release(plan, state, hold);
        is_due && state.has_started_call(&plan.steps[hold.acquire]) && !has_ended
    };
    plan.holds().find(needs_release).map(|hold| hold.release)
}

/// All pending releases that must run even after a failure, innermost first.
pub(super) fn list_due_releases<'p>(plan: &'p Plan, state: &State) -> Vec<&'p PlannedStep> {
    let mut state = state.clone();
    let mut found = Vec::new();
    while let Some(index) = find_due_release(plan, &state) {
        state.steps.insert(plan.steps[index].path.clone(), Outcome::Done);
        found.push(&plan.steps[index]);
    }
    found
}

fn only_releases_failed(plan: &Plan, state: &State) -> bool {
    state.broken_promises.is_empty() && plan.steps.iter().all(|step| state.is_done(&step.path) || step.releases_hold())
}

/// The paths of the steps that remain, for `resume` to show.
pub fn list_remaining_steps<'p>(plan: &'p Plan, state: &State) -> Vec<&'p str> {
    plan.steps.iter().filter(|step| !state.is_done(&step.path)).map(|step| step.path.as_str()).collect()
}
