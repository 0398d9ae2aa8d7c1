//! Validates the order of journal records. A journal is untrusted input, because it may come from a host or a damaged
//! disk.

use crate::engine::event::{CallEnd, EventKind, Outcome, RunOutcome};
use crate::engine::plan::hooks::HookOutcome;
use crate::engine::plan::types::{Plan, PlannedStep};

use super::state::{CallState, State};

/// The stage of a run since it was last started or resumed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// There is no record yet.
    #[default]
    New,
    /// Created or resumed.
    Unconfirmed,
    /// No step has started yet.
    Confirmed,
    /// The hosts are locked; no step has started.
    Locked,
    /// A step has started.
    Running,
    /// Ended or abandoned.
    Ended,
}

impl Phase {
    /// The state after this record.
    pub(super) fn after(self, kind: &EventKind) -> Self {
        match kind {
            EventKind::Created { .. } | EventKind::Resumed { .. } => Self::Unconfirmed,
            EventKind::Confirmed { .. } => Self::Confirmed,
            EventKind::Locked { .. } => Self::Locked,
            EventKind::StepStarted { .. } => Self::Running,
            EventKind::HookStarted { .. } if matches!(self, Self::Confirmed | Self::Locked) => Self::Running,
            EventKind::Ended { .. } | EventKind::Abandoned { .. } => Self::Ended,
            _ => self,
        }
    }
}

impl State {
    /// Checks that this event can follow the current state.
    ///
    /// # Errors
    /// Returns the reason why the event is invalid here.
    pub fn validate_event(&self, plan: &Plan, kind: &EventKind) -> Result<(), String> {
        self.validate_phase(plan, kind)?;

        match kind {
            EventKind::Confirmed { .. } if self.phase != Phase::Unconfirmed => {
                Err("the plan was already confirmed".to_owned())
            }
            EventKind::Locked { hosts, .. } => self.validate_lock(plan, hosts),
            EventKind::StepStarted { step } => self.validate_step_start(plan, step),
            EventKind::HookStarted { hook, outcome } => self.validate_hook_start(plan, hook, *outcome),
            EventKind::HookEnded { hook, .. } if self.current_hook.as_ref() != Some(hook) => {
                Err(format!("hook {hook} ends without having begun"))
            }
            EventKind::CallStarted { step, host, attempt, .. } => {
                let last = self.validate_open_call(plan, step, host.as_deref())?;
                if *attempt != last + 1 {
                    return Err(format!("attempt {attempt} of step {step} follows attempt {last}"));
                }
                Ok(())
            }
            EventKind::CallEnded { step, host, .. } => self.validate_open_call(plan, step, host.as_deref()).map(drop),
            EventKind::Paused { step, .. } => self.validate_open_call(plan, step, None).map(drop),
            EventKind::StepEnded { step, outcome } => self.validate_step_end(plan, step, *outcome),
            EventKind::HoldLost { step, host, .. } => self.validate_hold_lost(step, host.as_deref()),
            EventKind::Verified { step, .. } | EventKind::Reverting { step, .. } if !self.is_done(step) => {
                Err(format!("step {step} is verified or reverted although it is not done"))
            }
            EventKind::Ended { outcome: RunOutcome::Done, .. } => self.validate_done(plan),
            _ => Ok(()),
        }
    }

    /// Checks that the run is created first and only once, and that it continues after its end only if it is resumed.
    fn validate_phase(&self, plan: &Plan, kind: &EventKind) -> Result<(), String> {
        let is_creation = matches!(kind, EventKind::Created { .. });
        if is_creation && self.phase != Phase::New {
            return Err("the run is created a second time".to_owned());
        }
        if !is_creation && self.phase == Phase::New {
            return Err("the journal does not begin with its plan".to_owned());
        }

        if self.abandoned {
            return Err("the run was abandoned before".to_owned());
        }
        if self.phase == Phase::Ended && !may_follow_end(plan, kind) {
            return Err("the run had ended before and was not resumed".to_owned());
        }
        Ok(())
    }

    fn validate_hook_start(&self, plan: &Plan, path: &str, outcome: Option<HookOutcome>) -> Result<(), String> {
        let hook = plan.hook(path).ok_or_else(|| format!("the plan has no hook {path}"))?;
        if hook.point.is_after() != outcome.is_some() {
            return Err(format!("only an `after_` hook has an outcome, unlike the record of hook {path}"));
        }
        if self.phase == Phase::Unconfirmed && outcome != Some(HookOutcome::Abandoned) {
            return Err(format!("hook {path} begins without confirmation"));
        }
        Ok(())
    }

    fn validate_done(&self, plan: &Plan) -> Result<(), String> {
        if !self.broken_promises.is_empty() {
            return Err("the run cannot be done: a promise is broken".to_owned());
        }
        match plan.steps.iter().find(|step| !self.is_done(&step.path)) {
            Some(step) => Err(format!("the run cannot be done: step {} is not", step.path)),
            None => Ok(()),
        }
    }

    fn validate_lock(&self, plan: &Plan, hosts: &[String]) -> Result<(), String> {
        if self.phase != Phase::Confirmed {
            return Err("hosts can only be locked between the confirmation and the first step".to_owned());
        }
        match hosts.iter().find(|host| plan.cluster.host(host).is_none()) {
            Some(host) => Err(format!("{host} is not a host of {}", plan.cluster.name)),
            None => Ok(()),
        }
    }

    fn validate_step_start(&self, plan: &Plan, path: &str) -> Result<(), String> {
        if !matches!(self.phase, Phase::Confirmed | Phase::Locked | Phase::Running) {
            return Err(format!("step {path} begins without confirmation"));
        }
        // An interrupted step has no record of its end.
        if let Some(open) = &self.current_step
            && !self.stopping
        {
            return Err(format!("step {path} begins before step {open} has ended"));
        }

        let (index, _) = find_step(plan, path)?;
        if self.is_done(path) {
            return Err(format!("step {path} begins again although it is done"));
        }

        // A hold may be released out of order, after a failure or an interrupt.
        let has_begun = |index: usize| self.has_started(&plan.steps[index].path);
        if plan.holds().any(|hold| hold.release == index && (has_begun(hold.acquire) || has_begun(index))) {
            return Ok(());
        }

        if let Some(earlier) = plan.steps[..index].iter().find(|step| !self.is_done(&step.path)) {
            return Err(format!("step {path} begins although step {} is not done", earlier.path));
        }
        if self.stopping {
            return Err(format!("step {path} begins after the run was interrupted"));
        }
        Ok(())
    }

    /// Checks that the call belongs to the current step and is not done. Returns the number of its last attempt.
    fn validate_open_call(&self, plan: &Plan, path: &str, host: Option<&str>) -> Result<u32, String> {
        let place = host.map_or_else(String::new, |host| format!(" on {host}"));
        let step = match self.find_open_hook_step(plan, path) {
            Some(step) => step,
            None if self.current_step.as_deref() == Some(path) => find_step(plan, path)?.1,
            None => return Err(format!("a call of step {path}{place}, which is not under way")),
        };
        if !step.calls.iter().any(|call| call.host.as_deref() == host) {
            return Err(format!("the plan has no call{place} in step {path}"));
        }

        let call_state = self.call(path, host);
        if call_state.is_some_and(|call| matches!(call.end, Some(CallEnd::Done { .. }))) {
            return Err(format!("step {path}{place} was done before"));
        }
        Ok(call_state.map_or(0, CallState::last_attempt))
    }

    fn validate_step_end(&self, plan: &Plan, path: &str, outcome: Outcome) -> Result<(), String> {
        if self.current_step.as_deref() != Some(path) {
            return Err(format!("step {path} ends without having begun"));
        }

        let (_, step) = find_step(plan, path)?;
        let all_done = step.calls.iter().all(|call| self.is_call_done(path, call));
        if all_done != (outcome == Outcome::Done) {
            return Err(format!("the outcome of step {path} does not match the outcomes of its calls"));
        }
        Ok(())
    }

    fn validate_hold_lost(&self, path: &str, host: Option<&str>) -> Result<(), String> {
        if !matches!(self.phase, Phase::Confirmed | Phase::Locked) {
            return Err("a finished call can only be reset between the confirmation and the first step".to_owned());
        }
        match self.call(path, host).and_then(CallState::output) {
            Some(_) => Ok(()),
            None => Err(format!("step {path} cannot be undone: it was not done")),
        }
    }
}

/// The hooks of an abandonment run between the end of the run and the record of that abandonment.
fn may_follow_end(plan: &Plan, kind: &EventKind) -> bool {
    match kind {
        EventKind::Resumed { .. } | EventKind::Abandoned { .. } => true,
        EventKind::HookStarted { outcome, .. } => *outcome == Some(HookOutcome::Abandoned),
        EventKind::CallStarted { step, .. } | EventKind::CallEnded { step, .. } => plan.hook_of_step(step).is_some(),
        EventKind::HookEnded { .. } | EventKind::Message { .. } => !plan.hooks.is_empty(),
        _ => false,
    }
}

fn find_step<'p>(plan: &'p Plan, path: &str) -> Result<(usize, &'p PlannedStep), String> {
    let mut steps = plan.steps.iter().enumerate();
    steps.find(|(_, step)| step.path == path).ok_or_else(|| format!("the plan has no step {path}"))
}
