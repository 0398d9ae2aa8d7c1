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
    let worst = find_worst_outcome(plan, state);
    if worst != Outcome::Done || state.stopping {
        return match find_due_release(plan, state) {
            Some(index) => Next::Step(index),
            None => Next::End(classify_early_end(plan, state, worst)),
        };
    }

    // A release that an earlier process started may still take effect, so finish it before reacquiring the hold.
    for hold in find_early_releases(plan, state) {
        if !state.is_done(&plan.steps[hold.release].path) {
            return Next::Step(hold.release);
        }
    }

    match plan.steps.iter().position(|step| !state.is_done(&step.path)) {
        Some(index) => Next::Step(index),
        None => Next::End(RunOutcome::Done),
    }
}

/// The worst outcome of any step. A broken promise and a failed hook count as failures.
fn find_worst_outcome(plan: &Plan, state: &State) -> Outcome {
    let outcomes = plan.steps.iter().filter_map(|step| state.steps.get(&step.path).copied());
    let worst = outcomes.max().unwrap_or(Outcome::Done);

    let has_other_failure = !state.broken_promises.is_empty() || state.failed_hook.is_some();
    if has_other_failure { worst.max(Outcome::Failed) } else { worst }
}

/// The outcome of a run that has failed or was interrupted.
fn classify_early_end(plan: &Plan, state: &State, worst: Outcome) -> RunOutcome {
    match worst {
        Outcome::InDoubt => RunOutcome::InDoubt,
        Outcome::Failed if only_releases_failed(plan, state) => RunOutcome::DoneUncleanly,
        Outcome::Failed if state.changes_began => RunOutcome::Failed,
        Outcome::Done if state.changes_began => RunOutcome::Stopped,
        Outcome::Done | Outcome::Failed => RunOutcome::Refused,
    }
}

/// The index of the innermost pending release that must run even after a failure.
fn find_due_release(plan: &Plan, state: &State) -> Option<usize> {
    plan.holds().find(|hold| is_release_due(plan, state, hold)).map(|hold| hold.release)
}

fn is_release_due(plan: &Plan, state: &State, hold: &Hold) -> bool {
    let may_be_held = state.has_started_call(&plan.steps[hold.acquire]);
    let was_release_tried = state.steps.contains_key(&plan.steps[hold.release].path);
    if !may_be_held || was_release_tried {
        return false;
    }

    hold.release_when == ReleaseWhen::Always || reverted::should_release(plan, state, hold)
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
