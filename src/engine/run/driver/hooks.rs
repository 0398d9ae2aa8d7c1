//! Runs hooks. Their calls go through the executor and the journal like those of any step.

use super::{Driver, Halt};
use crate::base::duration::Span;
use crate::engine::event::{CallEnd, EventKind, Operator, Outcome};
use crate::engine::plan::hooks::{HookOutcome, PlannedHook};
use crate::engine::plan::types::PlannedStep;
use crate::engine::run::hooks::{DueHook, find_due_hook, list_owed_hooks};
use crate::engine::run::interrupt::Interrupt;
use crate::engine::run::next::Next;
use crate::engine::run::recorder::Recorder;
use crate::engine::run::state::State;

/// The time limit of a hook in a recovery, and of a hook that follows a failure.
const OPTIONAL_HOOK_TIMEOUT: Span = Span::seconds(60);

/// Runs the `after_` hooks of a run that is about to be abandoned. Their failures are warnings. Returns the new lines
/// of the journal, which the hosts do not have yet.
pub async fn run_hooks_before_abandonment(
    recorder: &Recorder<'_>,
    operator: &Operator,
    interrupt: &Interrupt,
) -> String {
    let driver = Driver::without_confirmation(recorder, operator, interrupt);
    tokio::select! {
        biased;
        () = Box::pin(driver.run_abandonment_hooks()) => {}
        () = interrupt.wait_for_abort() => {}
    }
    recorder.take_uncopied().map_or_default(|tail| tail.text)
}

impl<'a> Driver<'a, '_> {
    pub(super) fn due_hook(&self, state: &State, next: Next) -> Option<DueHook<'a>> {
        if self.skips_hooks { None } else { find_due_hook(self.plan, state, next) }
    }

    /// Leaves a record of `--no-hooks`, because the plan in the journal still has its hooks.
    pub(super) fn record_skipped_hooks(&self) -> Result<(), Halt> {
        if self.skips_hooks && !self.plan.hooks.is_empty() {
            self.recorder.record(EventKind::Message { text: "The hooks are skipped (--no-hooks).".to_owned() })?;
        }
        Ok(())
    }

    pub(super) async fn run_abandonment_hooks(&self) {
        for due in self.list_owed_hooks(HookOutcome::Abandoned) {
            // The abandonment reports a journal that cannot be written.
            if self.run_hook(due).await.is_err() {
                return;
            }
        }
    }

    pub(super) fn list_owed_hooks(&self, outcome: HookOutcome) -> Vec<DueHook<'a>> {
        if self.skips_hooks {
            return Vec::new();
        }
        self.recorder.with_state(|state| list_owed_hooks(self.plan, state, outcome))
    }

    pub(super) async fn run_hook(&self, due: DueHook<'_>) -> Result<(), Halt> {
        let DueHook { hook, outcome } = due;
        self.recorder.record(EventKind::HookStarted { hook: hook.path.clone(), outcome })?;

        let steps = self.run_hook_steps(hook.steps_for(outcome));
        let error = if due.is_required() {
            steps.await?
        } else {
            tokio::select! {
                biased;
                error = steps => error?,
                () = self.transport.pause(OPTIONAL_HOOK_TIMEOUT.0) => Some(format!("timed out after {OPTIONAL_HOOK_TIMEOUT}")),
            }
        };

        let warning = error.as_ref().filter(|_| !due.is_required()).map(|error| describe_ignored_failure(hook, error));
        self.recorder.record(EventKind::HookEnded { hook: hook.path.clone(), error })?;
        if let Some(text) = warning {
            self.recorder.record(EventKind::Message { text })?;
        }
        Ok(())
    }

    /// Returns the error of the first step that does not succeed.
    async fn run_hook_steps(&self, steps: &[PlannedStep]) -> Result<Option<String>, Halt> {
        for step in steps {
            if self.run_calls(step, None).await? != Outcome::Done {
                return Ok(Some(self.recorder.with_state(|state| describe_step_error(step, state))));
            }
        }
        Ok(None)
    }
}

fn describe_step_error(step: &PlannedStep, state: &State) -> String {
    for call in &step.calls {
        let place = call.host.as_ref().map_or_default(|host| format!(" on {host}"));
        let id = step.path.rsplit('/').next().unwrap_or_default();

        match state.call(&step.path, call.host.as_deref()).and_then(|call| call.end.as_ref()) {
            Some(CallEnd::Failed { why, .. }) if call.effects().only_waits() => return why.clone(),
            Some(CallEnd::Failed { why, .. }) => return format!("step `{id}`{place}: {why}"),
            Some(CallEnd::InDoubt { why }) => return format!("the outcome of step `{id}`{place} is unknown: {why}"),
            Some(CallEnd::Done { .. }) | None => {}
        }
    }
    "a step failed".to_owned()
}

fn describe_ignored_failure(hook: &PlannedHook, error: &str) -> String {
    let words: Vec<&str> = error.split_whitespace().collect();
    format!("The {} failed: {}", hook.label(), words.join(" "))
}
