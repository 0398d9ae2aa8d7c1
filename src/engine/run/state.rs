//! The state of a run, computed from its journal. It is never stored.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::engine::event::{CallEnd, Event, EventKind, Operator, Outcome, RunOutcome};
use crate::engine::plan::promises::{InitialState, UnmetPromise};
use crate::engine::plan::types::{Hold, Plan, PlannedCall, PlannedStep, StepCall};
use crate::step::deferred::Slot;
use crate::step::effects::ServiceEffect;

use super::hooks::{HookFailure, HookState};
use super::reverted;
use super::transition::Phase;

/// The recorded progress of one call.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallState {
    pub attempts: u32,
    /// The attempts before the call was last reset, for example to reacquire a hold.
    pub earlier_attempts: u32,
    /// The observation before the first attempt.
    pub before: Option<Value>,
    pub started_at: Option<jiff::Timestamp>,
    pub end: Option<CallEnd>,
    /// The last attempt reverts the call instead of making it.
    pub reverting: bool,
    /// How many of `earlier_attempts` this process has recorded without sending them.
    pub unsent_attempts: u32,
}

impl CallState {
    pub fn output(&self) -> Option<&Value> {
        match &self.end {
            Some(CallEnd::Done { output, .. }) => Some(output),
            _ => None,
        }
    }

    /// The number of the last attempt, counted across resets. Numbers must be unique, because a host runs each attempt
    /// only once.
    pub fn last_attempt(&self) -> u32 {
        self.earlier_attempts + self.attempts
    }

    /// Started, with an unknown outcome.
    pub fn is_in_doubt(&self) -> bool {
        self.attempts > 0 && !matches!(self.end, Some(CallEnd::Done { .. } | CallEnd::Failed { .. }))
    }
}

/// The holds with unfinished steps inside.
fn open_holds<'a>(plan: &'a Plan, state: &'a State) -> impl Iterator<Item = Hold> + 'a {
    plan.holds().filter(move |hold| {
        let inside = &plan.steps[hold.acquire + 1..hold.release];
        inside.iter().any(|step| !state.is_done(&step.path))
    })
}

/// The holds whose release has started although steps inside them are unfinished.
pub(super) fn find_early_releases(plan: &Plan, state: &State) -> Vec<Hold> {
    open_holds(plan, state).filter(|hold| state.has_started(&plan.steps[hold.release].path)).collect()
}

/// The open holds that an earlier process acquired. A reboot or an unrecorded release may have undone them.
pub(super) fn find_holds_to_recheck(plan: &Plan, state: &State) -> Vec<Hold> {
    let is_in_effect = |hold: &Hold| {
        let acquire = &plan.steps[hold.acquire].path;
        let release = &plan.steps[hold.release].path;
        state.has_finished_call(acquire) && !state.has_started(release)
    };
    open_holds(plan, state).filter(is_in_effect).collect()
}

fn is_reboot(plan: &Plan, step: &str) -> bool {
    plan.calls().any(|(planned, call)| planned.path == step && call.effects().reboots())
}

/// The last finished start or stop of etcd on each host, if the remaining steps build on it. Holds are checked
/// separately.
pub(super) fn find_service_calls_to_recheck<'p>(plan: &'p Plan, state: &State) -> Vec<StepCall<'p>> {
    if plan.steps.iter().all(|step| state.is_done(&step.path)) {
        return Vec::new();
    }

    let mut last: BTreeMap<&str, StepCall<'_>> = BTreeMap::new();
    for (step, call) in plan.calls() {
        let Some(host) = call.host.as_deref() else { continue };
        if !state.is_call_done(&step.path, call) {
            // An interrupted fence may have stopped etcd, and then the earlier start must not be repeated.
            let is_fencing = call.effects().fences_member() && state.call(&step.path, Some(host)).is_some();
            if is_fencing && last.get(host).is_some_and(|(_, earlier)| earlier.starts_member()) {
                last.remove(host);
            }
            continue;
        }

        match call.effects().service {
            Some(ServiceEffect::Starts { .. } | ServiceEffect::Restarts) => {
                last.insert(host, (step, call));
            }
            Some(ServiceEffect::Stops { .. }) => {
                if must_stay_stopped(plan, state, step, call) {
                    last.insert(host, (step, call));
                } else {
                    last.remove(host);
                }
            }
            // Any other call that starts the member is not repeated, but it ends an earlier stop.
            _ => {
                let was_stopped = last.get(host).is_some_and(|(_, earlier)| !earlier.starts_member());
                if was_stopped && call.starts_member() {
                    last.remove(host);
                }
            }
        }
    }
    last.into_values().collect()
}

/// Whether steps remain that need etcd to be stopped on the host.
fn must_stay_stopped(plan: &Plan, state: &State, stop_step: &PlannedStep, stop_call: &PlannedCall) -> bool {
    // Holds are checked separately.
    if stop_step.hold.is_some() {
        return false;
    }
    // A fenced etcd is not stopped again: an operator who lifts the fence has decided against this run.
    if stop_call.effects().fences_member() {
        return false;
    }

    let later_steps = plan.steps.iter().skip_while(|step| step.path != stop_step.path).skip(1);
    let mut later_calls = later_steps.filter(|step| !step.releases_hold()).flat_map(PlannedStep::with_calls);
    let next = later_calls.find(|(step, call)| call.host == stop_call.host && !state.is_call_done(&step.path, call));
    next.is_some_and(|(_, call)| !call.starts_member())
}

/// The times of the first and the last record of a journal.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimeRange {
    pub first: jiff::Timestamp,
    pub last: jiff::Timestamp,
}

/// A manual step whose instruction was shown and has not been acknowledged.
#[derive(Clone, Debug)]
pub struct PausedStep {
    pub path: String,
    /// When the instruction was shown.
    pub since: jiff::Timestamp,
}

/// A run, as its journal describes it.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub last_seq: u64,
    pub time_range: Option<TimeRange>,
    pub operator: Option<Operator>,
    /// Hosts with a marker set by a process of this run.
    pub locked: BTreeSet<String>,
    pub calls: BTreeMap<(String, Option<String>), CallState>,
    pub steps: BTreeMap<String, Outcome>,
    /// The hooks that have started, by their path. Their calls are in `calls`, but their steps are not in `steps`.
    pub hooks: BTreeMap<String, HookState>,
    /// The hook that has started and not ended.
    pub(super) current_hook: Option<String>,
    /// The hook that has failed the run since it was last started or resumed.
    pub(super) failed_hook: Option<HookFailure>,
    /// A call was started that may have changed something.
    pub changes_began: bool,
    /// The cluster before the first change, with the revision of the last verification.
    pub initial: Option<InitialState>,
    /// The step after which the promises last held.
    pub last_verified_step: Option<String>,
    /// The run was resumed since the last verification.
    pub is_verification_outdated: bool,
    /// The promises that were broken since the run was last started or resumed.
    pub broken_promises: Vec<UnmetPromise>,
    pub paused: Option<PausedStep>,
    pub stopping: bool,
    pub ended: Option<RunOutcome>,
    pub abandoned: bool,
    pub(super) phase: Phase,
    /// The step that has started and not ended.
    pub(super) current_step: Option<String>,
}

impl State {
    /// Replays a journal, and validates the order of its records.
    ///
    /// # Errors
    /// The number of the first record that cannot follow those before it, and why.
    pub fn try_from_events<'e>(
        plan: &Plan,
        events: impl IntoIterator<Item = &'e Event>,
    ) -> Result<Self, (u64, String)> {
        let mut state = Self::default();
        for event in events {
            state.validate_event(plan, &event.kind).map_err(|reason| (event.seq, reason))?;
            state.apply(plan, event);
        }
        Ok(state)
    }

    pub fn from_events<'e>(plan: &Plan, events: impl IntoIterator<Item = &'e Event>) -> Self {
        let mut state = Self::default();
        for event in events {
            state.apply(plan, event);
        }
        state
    }

    pub fn apply(&mut self, plan: &Plan, event: &Event) {
        if event.kind.is_transient() {
            return;
        }

        let first = self.time_range.map_or(event.at, |range| range.first);
        self.time_range = Some(TimeRange { first, last: event.at });
        self.last_seq = event.seq;
        self.phase = self.phase.after(&event.kind);

        match &event.kind {
            EventKind::Created { operator, .. } => self.operator = Some(operator.clone()),
            EventKind::Locked { hosts, .. } => self.locked.extend(hosts.iter().cloned()),
            EventKind::CallStarted { step, host, attempt, before } => {
                let call = self.calls.entry((step.clone(), host.clone())).or_default();
                call.attempts = attempt.saturating_sub(call.earlier_attempts).max(1);
                call.before.get_or_insert_with(|| before.clone());
                call.reverting = reverted::is_revert_mark(before);
                call.started_at = Some(event.at);
                call.end = None;
                self.changes_began = true;
            }
            EventKind::CallEnded { step, host, end } => {
                self.calls.entry((step.clone(), host.clone())).or_default().end = Some(end.clone());
                self.paused.take_if(|paused| paused.path == *step);
            }
            EventKind::Paused { step, .. } => {
                self.paused = Some(PausedStep { path: step.clone(), since: event.at });
                // The operator may change anything from now on.
                self.changes_began = true;
            }
            EventKind::StepStarted { step } => self.current_step = Some(step.clone()),
            EventKind::StepEnded { step, outcome } => {
                self.current_step = None;
                self.steps.insert(step.clone(), *outcome);
                if self.is_on_track() {
                    self.reset_released_holds(plan);
                }
            }
            EventKind::HookStarted { hook, outcome } => self.start_hook(plan, hook, *outcome),
            EventKind::HookEnded { hook, error } => self.end_hook(plan, hook, error.as_ref()),
            EventKind::Baseline { before } => self.initial = Some(before.clone()),
            EventKind::Verified { step, enforced, broken, revision, .. } => {
                self.broken_promises = if *enforced { broken.clone() } else { Vec::new() };
                self.last_verified_step = self.broken_promises.is_empty().then(|| step.clone());
                self.is_verification_outdated = false;
                if let Some(before) = &mut self.initial {
                    before.revision = before.revision.max(*revision);
                }
            }
            EventKind::Reverting { step, host, .. } => self.undo_with_waits(plan, step, host),
            EventKind::HoldLost { step, host, .. } => self.undo(step, host.as_deref()),
            EventKind::Resumed { operator, .. } => self.apply_resume(plan, operator),
            EventKind::Interrupted { .. } => self.stopping = true,
            EventKind::Ended { outcome, .. } => self.ended = Some(*outcome),
            EventKind::Abandoned { .. } => self.abandoned = true,
            EventKind::Confirmed { .. }
            | EventKind::Message { .. }
            | EventKind::Waiting { .. }
            | EventKind::Progress { .. }
            | EventKind::Output { .. } => {}
        }
    }

    /// Resets failed calls and holds that were released early, so that they run again.
    fn apply_resume(&mut self, plan: &Plan, operator: &Operator) {
        self.operator = Some(operator.clone());
        self.ended = None;
        self.current_step = None;
        self.stopping = false;
        self.broken_promises.clear();
        self.is_verification_outdated = true;
        self.steps.retain(|_, outcome| *outcome == Outcome::Done);

        for (step, call) in self.find_calls_before_reverted_stops(plan) {
            self.undo(&step.path, call.host.as_deref());
        }
        self.reopen_hooks(plan);
        self.reset_unfinished_calls(plan);
        self.reset_released_holds(plan);
    }

    /// The calls that must be made again before the reverted stops are retried.
    fn find_calls_before_reverted_stops<'p>(&self, plan: &'p Plan) -> Vec<StepCall<'p>> {
        let mut found = Vec::new();
        for ((step, host), call) in &self.calls {
            if call.is_reverted() {
                found.extend(reverted::find_calls_to_repeat(plan, step, host.as_deref()));
            }
        }
        found
    }

    fn reset_unfinished_calls(&mut self, plan: &Plan) {
        for ((step, _), call) in &mut self.calls {
            // A finished revert is followed by a new attempt. An unfinished one continues.
            if call.is_reverted() {
                call.reverting = false;
            }

            // A failed call starts over with a new `before`. A reboot that timed out keeps the old one, so that the
            // probe recognizes the finished reboot and does not repeat it.
            if matches!(call.end, Some(CallEnd::Failed { .. })) && !is_reboot(plan, step) {
                call.before = None;
            }
            if !matches!(call.end, Some(CallEnd::Done { .. })) {
                call.end = None;
            }
        }
    }

    /// The state that a resume would start from, for the confirmation prompt. `undone` lists the calls to repeat.
    #[must_use]
    pub fn preview_resume<'p>(&self, plan: &Plan, undone: impl IntoIterator<Item = StepCall<'p>>) -> Self {
        let mut state = self.clone();
        state.reset_released_holds(plan);
        for (step, call) in undone {
            state.undo(&step.path, call.host.as_deref());
        }
        state
    }

    /// Marks a finished call as pending again.
    fn undo(&mut self, step: &str, host: Option<&str>) {
        self.last_verified_step = None;
        self.steps.remove(step);
        self.reset_calls(|path, on| path == step && on.as_deref() == host);
    }

    /// Marks a reverted call and the later `wait` steps as pending again.
    fn undo_with_waits(&mut self, plan: &Plan, reverted: &str, host: &str) {
        self.undo(reverted, Some(host));

        let later = plan.calls().skip_while(|(step, _)| step.path != reverted);
        for (step, call) in later.filter(|(_, call)| call.effects().only_waits()) {
            self.undo(&step.path, call.host.as_deref());
        }
    }

    /// Whether the run has had no failure or interrupt since it was last started or resumed.
    pub(super) fn is_on_track(&self) -> bool {
        !self.stopping
            && self.failed_hook.is_none()
            && self.broken_promises.is_empty()
            && self.steps.values().all(|outcome| *outcome == Outcome::Done)
    }

    /// Whether a call of the step has ever been started or ended.
    pub(super) fn has_record(&self, step: &PlannedStep) -> bool {
        self.calls_of(&step.path).next().is_some()
    }

    /// Resets holds that were released before their steps were done, so that they are reacquired.
    fn reset_released_holds(&mut self, plan: &Plan) {
        for hold in find_early_releases(plan, self) {
            let acquire = &plan.steps[hold.acquire].path;
            let release = &plan.steps[hold.release].path;
            if self.is_done(release) {
                self.steps.remove(acquire);
                self.steps.remove(release);
                self.reset_calls(|step, _| step == acquire || step == release);
            }
        }
    }

    /// Marks the matching calls as pending, but keeps their attempt numbers.
    pub(super) fn reset_calls(&mut self, which: impl Fn(&str, &Option<String>) -> bool) {
        for (_, call) in self.calls.iter_mut().filter(|((step, host), _)| which(step, host)) {
            *call = CallState { earlier_attempts: call.last_attempt(), ..CallState::default() };
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_some() || self.abandoned
    }

    pub(super) fn has_started(&self, step: &str) -> bool {
        self.is_done(step) || self.calls_of(step).any(|call| call.attempts > 0)
    }

    /// Whether any call of the step is done, even if the step's end was not recorded.
    fn has_finished_call(&self, step: &str) -> bool {
        self.is_done(step) || self.calls_of(step).any(|call| call.output().is_some())
    }

    fn calls_of(&self, step: &str) -> impl Iterator<Item = &CallState> {
        let calls = self.calls.iter().filter(move |((path, _), _)| path == step);
        calls.map(|(_, call)| call)
    }

    pub(super) fn is_paused_at(&self, step: &str) -> bool {
        self.paused.as_ref().is_some_and(|paused| paused.path == step)
    }

    pub fn is_done(&self, step: &str) -> bool {
        self.steps.get(step) == Some(&Outcome::Done)
    }

    pub fn call(&self, step: &str, host: Option<&str>) -> Option<&CallState> {
        self.calls.get(&(step.to_owned(), host.map(str::to_owned)))
    }

    pub(super) fn is_call_done(&self, step: &str, call: &PlannedCall) -> bool {
        let call = self.call(step, call.host.as_deref());
        call.is_some_and(|call| call.output().is_some())
    }

    pub(super) fn has_started_call(&self, step: &PlannedStep) -> bool {
        step.calls.iter().any(|call| self.is_call_started(&step.path, call))
    }

    pub(super) fn is_call_started(&self, step: &str, call: &PlannedCall) -> bool {
        let call = self.call(step, call.host.as_deref());
        call.is_some_and(|call| call.attempts > 0)
    }

    /// The calls that have been started, in the order of the plan.
    pub(super) fn started_calls<'p>(&self, plan: &'p Plan) -> impl Iterator<Item = StepCall<'p>> {
        plan.calls().filter(|(step, call)| self.is_call_started(&step.path, call))
    }

    /// Like `is_call_started`, but also counts the attempts before the call was reset.
    pub(super) fn was_ever_attempted(&self, step: &str, call: &PlannedCall) -> bool {
        let call = self.call(step, call.host.as_deref());
        call.is_some_and(|call| call.last_attempt() > call.unsent_attempts)
    }

    /// Lets the checks before a first attempt apply again, because that attempt was never sent. The journal keeps
    /// its record, so another process still assumes that it may have been.
    pub(super) fn withdraw_first_attempt(&mut self, step: &str, host: Option<&str>) {
        let call = self.calls.get_mut(&(step.to_owned(), host.map(str::to_owned)));
        if let Some(call) = call.filter(|call| call.attempts == 1) {
            let unsent_attempts = call.unsent_attempts + 1;
            *call = CallState { earlier_attempts: call.last_attempt(), unsent_attempts, ..CallState::default() };
        }
    }

    /// The value of a deferred slot.
    pub fn output(&self, slot: &Slot) -> Option<Value> {
        let call = self.calls.get(&(slot.step.clone(), slot.host.clone()))?;
        read_slot(call.output()?, slot)
    }
}

pub(super) fn read_slot(output: &Value, slot: &Slot) -> Option<Value> {
    slot.field.split('.').try_fold(output, |value, part| value.get(part)).cloned()
}

#[cfg(test)]
mod tests;
