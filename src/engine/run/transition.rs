//! Validates the order of journal records. A journal is untrusted input, because it may come from a host or a damaged
//! disk.

use crate::engine::event::{CallEnd, EventKind, Outcome, RunOutcome};
use crate::engine::plan::types::{Plan, PlannedStep};

use super::state::{CallState, State};

/// The stage of a run since it was last started or resumed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// There is no record yet.
    #[default]
    New,
    /// Created or resumed.
    Open,
    /// No step has started yet.
    Agreed,
    /// The hosts are locked; no step has started.
    Locked,
    /// A step has started.
    Working,
    /// Ended or abandoned.
    Over,
}

impl Phase {
    /// The state after this record.
    pub(super) fn after(self, kind: &EventKind) -> Self {
        match kind {
            EventKind::Created { .. } | EventKind::Resumed { .. } => Self::Open,
            EventKind::Confirmed { .. } => Self::Agreed,
            EventKind::Locked { .. } => Self::Locked,
            EventKind::StepStarted { .. } => Self::Working,
            EventKind::Ended { .. } | EventKind::Abandoned { .. } => Self::Over,
            _ => self,
        }
    }
}

impl State {
    /// Checks that this event can follow the current state.
    ///
    /// # Errors
    /// Returns the reason why the event is invalid here.
    pub fn allows(&self, plan: &Plan, kind: &EventKind) -> Result<(), String> {
        let created = matches!(kind, EventKind::Created { .. });
        if created != (self.phase == Phase::New) {
            return Err(if created {
                "the run is created a second time".to_owned()
            } else {
                "the journal does not begin with its plan".to_owned()
            });
        }
        if self.abandoned {
            return Err("the run was abandoned before".to_owned());
        }
        let goes_on = matches!(kind, EventKind::Resumed { .. } | EventKind::Abandoned { .. });
        if self.phase == Phase::Over && !goes_on {
            return Err("the run had ended before and was not resumed".to_owned());
        }
        match kind {
            EventKind::Confirmed { .. } if self.phase != Phase::Open => {
                Err("the plan was already confirmed".to_owned())
            }
            EventKind::Locked { hosts, .. } => self.allows_lock(plan, hosts),
            EventKind::StepStarted { step } => self.allows_step(plan, step),
            EventKind::CallStarted { step, host, attempt, .. } => {
                let last = self.open_call(plan, (step, host.as_deref()))?;
                if *attempt == last + 1 {
                    return Ok(());
                }
                Err(format!("attempt {attempt} of step {step} follows attempt {last}"))
            }
            EventKind::CallEnded { step, host, .. } => self.open_call(plan, (step, host.as_deref())).map(drop),
            EventKind::StepEnded { step, outcome } => self.allows_step_end(plan, step, *outcome),
            EventKind::HoldLost { step, host, .. } => self.allows_loss(step, host.as_deref()),
            EventKind::Verified { step, .. } | EventKind::Reverting { step, .. } if !self.is_done(step) => {
                Err(format!("step {step} is verified or reverted although it is not done"))
            }
            EventKind::Ended { outcome: RunOutcome::Done, .. } if !self.broken.is_empty() => {
                Err("the run cannot be done: a promise is broken".to_owned())
            }
            EventKind::Ended { outcome: RunOutcome::Done, .. } => {
                match plan.steps.iter().find(|step| !self.is_done(&step.path)) {
                    Some(step) => Err(format!("the run cannot be done: step {} is not", step.path)),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn allows_lock(&self, plan: &Plan, hosts: &[String]) -> Result<(), String> {
        if self.phase != Phase::Agreed {
            return Err("hosts can only be locked between the confirmation and the first step".to_owned());
        }
        match hosts.iter().find(|host| plan.cluster.host(host).is_none()) {
            Some(host) => Err(format!("{host} is not a host of {}", plan.cluster.name)),
            None => Ok(()),
        }
    }

    fn allows_step(&self, plan: &Plan, path: &str) -> Result<(), String> {
        if !matches!(self.phase, Phase::Agreed | Phase::Locked | Phase::Working) {
            return Err(format!("step {path} begins without confirmation"));
        }
        // An interrupted step has no record of its end.
        if let Some(open) = self.open.as_ref().filter(|_| !self.stopping) {
            return Err(format!("step {path} begins before step {open} has ended"));
        }
        let (place, _) = planned(plan, path)?;
        if self.is_done(path) {
            return Err(format!("step {path} begins again although it is done"));
        }
        let before = plan.steps[..place].iter().find(|step| !self.is_done(&step.path));
        let has_begun = |place: usize| self.has_started(&plan.steps[place].path);
        let may_give_back = plan.holds().any(|hold| hold.give == place && (has_begun(hold.take) || has_begun(place)));
        match before {
            _ if may_give_back => Ok(()),
            Some(before) => Err(format!("step {path} begins although step {} is not done", before.path)),
            None if self.stopping => Err(format!("step {path} begins after the run was interrupted")),
            None => Ok(()),
        }
    }

    /// Checks that the call belongs to the current step and is not done. Returns the number of its last attempt.
    fn open_call(&self, plan: &Plan, (path, host): (&str, Option<&str>)) -> Result<u32, String> {
        let place = host.map_or_else(String::new, |host| format!(" on {host}"));
        if self.open.as_deref() != Some(path) {
            return Err(format!("a call of step {path}{place}, which is not under way"));
        }
        let (_, step) = planned(plan, path)?;
        if !step.calls.iter().any(|call| call.host.as_deref() == host) {
            return Err(format!("the plan has no call{place} in step {path}"));
        }
        let so_far = self.call(path, host);
        if so_far.is_some_and(|call| matches!(call.end, Some(CallEnd::Done { .. }))) {
            return Err(format!("step {path}{place} was done before"));
        }
        Ok(so_far.map_or(0, CallState::last_attempt))
    }

    fn allows_step_end(&self, plan: &Plan, path: &str, outcome: Outcome) -> Result<(), String> {
        if self.open.as_deref() != Some(path) {
            return Err(format!("step {path} ends without having begun"));
        }
        let (_, step) = planned(plan, path)?;
        let whole = step.calls.iter().all(|call| self.is_call_done(path, call));
        if whole != (outcome == Outcome::Done) {
            return Err(format!("the outcome of step {path} does not match the outcomes of its calls"));
        }
        Ok(())
    }

    fn allows_loss(&self, path: &str, host: Option<&str>) -> Result<(), String> {
        if !matches!(self.phase, Phase::Agreed | Phase::Locked) {
            return Err("a finished call can only be reset between the confirmation and the first step".to_owned());
        }
        match self.call(path, host).and_then(CallState::output) {
            Some(_) => Ok(()),
            None => Err(format!("step {path} cannot be undone: it was not done")),
        }
    }
}

fn planned<'p>(plan: &'p Plan, path: &str) -> Result<(usize, &'p PlannedStep), String> {
    let mut steps = plan.steps.iter().enumerate();
    steps.find(|(_, step)| step.path == path).ok_or_else(|| format!("the plan has no step {path}"))
}
