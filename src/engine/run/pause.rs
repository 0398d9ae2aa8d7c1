//! A run that waits at a manual step.
//!
//! The run ends there like an interrupted one, but keeps its holds and its lock. An acknowledgment always continues it
//! through a resume, which checks the holds, the lock and the promises again.

use jiff::Timestamp;

use super::driver::RunResult;
use super::executor::add_duration;
use super::left_behind::{self, Leftover};
use super::state::State;
use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::engine::event::RunOutcome;
use crate::engine::plan::types::Plan;
use crate::op::host::stop_control_plane::IDLE_MINUTES;
use crate::step::effects::{DependentEffect, ServiceEffect, SettingsEffect};

/// The manual step at which a run waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The path of the step, which an acknowledgment must name.
    pub step: String,
    pub instruction: String,
    /// The holds that stay in effect, each with its deadline.
    pub holds: Vec<String>,
}

impl Pause {
    pub fn find(plan: &Plan, state: &State, now: Timestamp) -> Option<Self> {
        let paused = state.paused.as_ref()?;
        let instruction = find_instruction(plan, state)?.to_owned();

        let mut holds = Vec::new();
        for hold in left_behind::find_leftovers(plan, state).iter().filter(|left| left.is_hold) {
            let began = state.call(&hold.step.path, hold.call.host.as_deref()).and_then(|call| call.started_at);
            let deadline = began.and_then(|began| describe_deadline(hold, began, paused.since, now));
            let deadline = deadline.unwrap_or_else(|| "It has no deadline.".to_owned());
            holds.push(format!("Hold: {}. {deadline}", hold.text()));
        }
        Some(Self { step: paused.path.clone(), instruction, holds })
    }

    /// The end of a process that leaves the run paused.
    pub fn to_result(&self, plan: &Plan) -> RunResult {
        let resume = etcdops("resume").arg(plan.run.as_str()).args(["--acknowledge", &self.step]);
        let mut result = RunResult::new(RunOutcome::Stopped, &self.instruction);
        result.is_paused = true;
        result
            .causes(self.holds.iter().map(|hold| format!("- {hold}")))
            .hint(Hint::after("when that is done", resume))
            .with_abandon_hint(&plan.run)
    }
}

/// The instruction that the run waits for.
pub fn find_instruction<'p>(plan: &'p Plan, state: &State) -> Option<&'p str> {
    let paused = state.paused.as_ref()?;
    plan.calls().filter(|(step, _)| step.path == paused.path).find_map(|(_, call)| call.effects().instruction())
}

/// When and how the host ends or reports a hold by itself. The hosts' timers keep running during a pause.
fn describe_deadline(hold: &Leftover<'_>, began: Timestamp, paused_at: Timestamp, now: Timestamp) -> Option<String> {
    let effects = hold.call.effects();
    let (deadline, consequence) = match (effects.service, &effects.settings, effects.dependents) {
        (Some(ServiceEffect::Stops { start_again_after, .. }), ..) => {
            (add_duration(began, start_again_after?.0), "starts etcd again")
        }
        (_, Some(SettingsEffect::Overrides(temporary)), _) => {
            (add_duration(began, temporary.revert_after?.0), "reverts the settings")
        }
        (.., Some(DependentEffect::Freezes { at_most })) => {
            (add_duration(began, at_most?.0), "reports the freeze as overdue")
        }
        (.., Some(DependentEffect::StopsControlPlane)) => {
            (add_duration(paused_at, Span::seconds(IDLE_MINUTES * 60).0), "starts the control plane again")
        }
        _ => return None,
    };

    let remaining = match u64::try_from(deadline.duration_since(now).as_secs()) {
        Ok(seconds @ 0..60) => format!("in {}", Span::seconds(seconds)),
        Ok(seconds) => format!("in {}", Span::seconds(seconds - seconds % 60)),
        Err(_) => "already passed".to_owned(),
    };
    Some(format!("Deadline: {} ({remaining}), when the host {consequence}.", rfc3339(deadline)))
}
