//! Which hook of a run is due, computed from the plan and the journal.
//!
//! A `before_` hook and its `after_` hook behave like a hold. Once the `after_` hook has run early, because the run
//! failed, a resume runs both again.

use super::next::Next;
use super::state::State;
use crate::engine::event::RunOutcome;
use crate::engine::plan::hooks::{HookOutcome, PlannedHook};
use crate::engine::plan::types::{Plan, PlannedStep};

/// The last attempt of a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookState {
    /// `None` for a `before_` hook.
    pub outcome: Option<HookOutcome>,
    pub progress: HookProgress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookProgress {
    Started,
    Done,
    Failed,
}

/// The hook that has failed a run.
#[derive(Clone, Debug)]
pub(super) struct HookFailure {
    path: String,
    error: String,
}

/// A hook that must run now.
#[derive(Clone, Copy, Debug)]
pub struct DueHook<'p> {
    pub hook: &'p PlannedHook,
    pub outcome: Option<HookOutcome>,
}

impl DueHook<'_> {
    /// Whether a failure of the hook fails the run. A run that has already ended early keeps its own error.
    pub fn is_required(&self) -> bool {
        !self.hook.is_optional && matches!(self.outcome, None | Some(HookOutcome::Succeeded))
    }
}

/// The hook to run before the run continues with `next`.
pub(super) fn find_due_hook<'p>(plan: &'p Plan, state: &State, next: Next) -> Option<DueHook<'p>> {
    if let Some(unfinished) = find_unfinished_after_hook(plan, state) {
        return Some(unfinished);
    }

    let reached = plan.steps.iter().take_while(|step| state.is_done(&step.path)).count();
    let early_end = match next {
        Next::Step(index) if index == reached && state.is_on_track() => None,
        // Holds are released first.
        Next::Step(_) => return None,
        Next::End(RunOutcome::Done) => None,
        Next::End(_) if state.stopping => Some(HookOutcome::Interrupted),
        Next::End(_) => Some(HookOutcome::Failed),
    };

    match early_end {
        Some(outcome) => list_owed_hooks(plan, state, outcome).into_iter().next(),
        None => plan.hooks.iter().find_map(|hook| find_regular_use(hook, state, reached)),
    }
}

/// An `after_` hook that was running when its process died. It may still take effect, so it ends before another starts.
fn find_unfinished_after_hook<'p>(plan: &'p Plan, state: &State) -> Option<DueHook<'p>> {
    let hook = plan.hook(state.current_hook.as_ref()?)?;
    let outcome = state.hooks.get(&hook.path)?.outcome?;
    Some(DueHook { hook, outcome: Some(outcome) })
}

/// `reached` is the index of the first step that is not done.
fn find_regular_use<'p>(hook: &'p PlannedHook, state: &State, reached: usize) -> Option<DueHook<'p>> {
    let (is_reached, outcome) = if hook.point.is_after() {
        (reached >= hook.around.end && !hook.only_reverts, Some(HookOutcome::Succeeded))
    } else {
        (hook.around.contains(&reached), None)
    };

    let has_ended = find_ended(state, hook).is_some_and(|ended| ended.outcome == outcome);
    (is_reached && !has_ended).then_some(DueHook { hook, outcome })
}

/// The `after_` hooks that must still run if the run ends early with this outcome.
pub fn list_owed_hooks<'p>(plan: &'p Plan, state: &State, outcome: HookOutcome) -> Vec<DueHook<'p>> {
    let owed = plan.hooks.iter().filter(|hook| hook.point.is_after() && is_owed(plan, state, hook, outcome));
    owed.map(|hook| DueHook { hook, outcome: Some(outcome) }).collect()
}

fn is_owed(plan: &Plan, state: &State, hook: &PlannedHook, outcome: HookOutcome) -> bool {
    let steps = plan.steps.get(hook.around.clone()).unwrap_or_default();
    if hook.only_reverts && steps.last().is_some_and(|stop| state.is_done(&stop.path)) {
        return false;
    }

    let preparations = plan.hooks.iter().filter(|other| prepares(other, hook)).flat_map(PlannedHook::all_steps);
    if !preparations.chain(steps).any(|step| was_attempted(state, step)) {
        return false;
    }

    match find_ended(state, hook) {
        None => true,
        Some(HookState { outcome: Some(HookOutcome::Succeeded), progress: HookProgress::Done }) => false,
        // The abandonment is news to a hook that has only heard of a failure.
        Some(ended) => outcome == HookOutcome::Abandoned && ended.outcome != Some(outcome),
    }
}

/// Whether `other` may have changed something that the `after_` hook has to revert. `after_run` follows every change.
fn prepares(other: &PlannedHook, after: &PlannedHook) -> bool {
    other.is_paired_with(after) || !after.point.has_host() && !other.point.is_after()
}

fn was_attempted(state: &State, step: &PlannedStep) -> bool {
    step.calls.iter().any(|call| state.was_ever_attempted(&step.path, call)) || state.is_paused_at(&step.path)
}

fn find_ended<'s>(state: &'s State, hook: &PlannedHook) -> Option<&'s HookState> {
    state.hooks.get(&hook.path).filter(|known| known.progress != HookProgress::Started)
}

impl State {
    pub(super) fn start_hook(&mut self, plan: &Plan, path: &str, outcome: Option<HookOutcome>) {
        let Some(hook) = plan.hook(path) else { return };

        // Another attempt with the same outcome continues after the calls that are done.
        let is_new_use = |last: &HookState| last.outcome != outcome || last.progress == HookProgress::Done;
        if self.hooks.get(path).is_some_and(is_new_use) {
            self.reset_hook(hook);
        }
        if outcome != Some(HookOutcome::Succeeded) {
            for other in plan.hooks.iter().filter(|other| other.is_paired_with(hook)) {
                self.reset_hook(other);
            }
        }

        self.hooks.insert(path.to_owned(), HookState { outcome, progress: HookProgress::Started });
        self.current_hook = Some(path.to_owned());
    }

    pub(super) fn end_hook(&mut self, plan: &Plan, path: &str, error: Option<&String>) {
        self.current_hook = None;
        let (Some(hook), Some(known)) = (plan.hook(path), self.hooks.get_mut(path)) else { return };

        let Some(error) = error else {
            known.progress = HookProgress::Done;
            return;
        };

        known.progress = HookProgress::Failed;
        if (DueHook { hook, outcome: known.outcome }).is_required() {
            self.failed_hook = Some(HookFailure { path: path.to_owned(), error: error.clone() });
        }
    }

    /// Lets a resume retry the hook that has failed the run, and report another early end.
    pub(super) fn reopen_hooks(&mut self, plan: &Plan) {
        if let Some(failed) = self.failed_hook.take().and_then(|failure| self.hooks.get_mut(&failure.path)) {
            failed.progress = HookProgress::Started;
        }

        for hook in &plan.hooks {
            let outcome = find_ended(self, hook).and_then(|ended| ended.outcome);
            if outcome.is_some_and(|outcome| outcome != HookOutcome::Succeeded) {
                self.reset_hook(hook);
            }
        }
    }

    fn reset_hook(&mut self, hook: &PlannedHook) {
        self.hooks.remove(&hook.path);
        self.reset_calls(|step, _| hook.has_step(step));
    }

    /// The hook that has failed the run, and its error.
    pub fn find_failed_hook<'a>(&'a self, plan: &'a Plan) -> Option<(&'a PlannedHook, &'a str)> {
        let failure = self.failed_hook.as_ref()?;
        Some((plan.hook(&failure.path)?, &failure.error))
    }

    /// The step with this path, if it belongs to the hook that is running.
    pub fn find_open_hook_step<'p>(&self, plan: &'p Plan, path: &str) -> Option<&'p PlannedStep> {
        let hook = plan.hook(self.current_hook.as_ref()?)?;
        let outcome = self.hooks.get(&hook.path)?.outcome;
        hook.steps_for(outcome).iter().find(|step| step.path == path)
    }
}
