//! Why a run stops, and how it ended.

use super::Driver;
use crate::engine::event::{EventKind, Outcome, RunOutcome};
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::run::attempt;
use crate::engine::run::journal::JournalError;
use crate::engine::run::lock::LockLost;
use crate::engine::run::next::owed_give_backs;
use crate::engine::run::state::CallState;

/// Why a run stops in the middle of a step.
#[derive(Debug)]
pub enum Halt {
    /// The first Ctrl-C: this call was not started.
    Stop,
    /// The second Ctrl-C, in the middle of a call.
    Now,
    /// The journal cannot be written: nothing more may be changed.
    Journal(JournalError),
    /// Another process continues this run, or has abandoned it. This process must not even give back its holds.
    Taken(String),
    /// The plan does not fit its own actions: a mistake in etcdops.
    Bug(String),
}

impl Halt {
    /// If several calls of a step stop, the reason with the highest weight counts.
    pub(super) fn weight(&self) -> u8 {
        match self {
            Self::Stop => 0,
            Self::Now => 1,
            Self::Journal(_) => 2,
            Self::Taken(_) => 3,
            Self::Bug(_) => 4,
        }
    }
}

impl From<JournalError> for Halt {
    fn from(error: JournalError) -> Self {
        Self::Journal(error)
    }
}

/// The outcome of a run, and its description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    pub outcome: RunOutcome,
    pub text: String,
    /// etcdops itself is at fault.
    pub bug: bool,
}

impl Ending {
    pub fn new(outcome: RunOutcome, text: impl Into<String>) -> Self {
        Self { outcome, text: text.into(), bug: false }
    }
}

impl Driver<'_, '_> {
    /// The end of a run that was stopped in the middle of a step. If only the journal has failed, holds are still given back.
    pub(super) async fn halted(&self, halt: Halt) -> Ending {
        let began = self.recorder.with_state(|state| state.changes_began);
        match halt {
            Halt::Now => {
                let _kept = self.recorder.record(EventKind::Interrupted { how: "now".to_owned() });
                match self.current_outcome() {
                    RunOutcome::InDoubt => {
                        let (run, owed) = (&self.plan.run, self.open_give_backs());
                        let text =
                            format!("stopped now, in the middle of a call{owed}; look first: etcdops runs show {run}");
                        Ending::new(RunOutcome::InDoubt, text)
                    }
                    outcome => Ending::new(outcome, self.summary(outcome)),
                }
            }
            Halt::Journal(error) => {
                let given = self.give_back_unrecorded().await;
                let text = format!("{error}; nothing more was changed{given}");
                if !began {
                    return Ending::new(RunOutcome::Refused, text);
                }
                let run = &self.plan.run;
                Ending::new(RunOutcome::InDoubt, format!("{text}; once it can be written: etcdops resume {run}"))
            }
            Halt::Taken(why) => self.taken(&why),
            Halt::Stop => Ending::new(RunOutcome::Stopped, self.summary(RunOutcome::Stopped)),
            Halt::Bug(why) => {
                Ending { bug: true, ..Ending::new(RunOutcome::Failed, format!("a mistake in etcdops: {why}")) }
            }
        }
    }

    /// The outcome if the run ends now.
    fn current_outcome(&self) -> RunOutcome {
        self.recorder.with_state(|state| {
            if state.calls.values().any(CallState::in_doubt) {
                RunOutcome::InDoubt
            } else if state.changes_began {
                RunOutcome::Stopped
            } else {
                RunOutcome::Refused
            }
        })
    }

    fn taken(&self, why: &str) -> Ending {
        let run = &self.plan.run;
        let outcome = self.current_outcome();
        let nothing = match outcome {
            RunOutcome::Refused => "nothing was changed from here",
            _ => "nothing more was changed from here",
        };
        let text = format!(
            "{why}; {nothing}; check the state with etcdops health; only if no other process is working on it: etcdops resume {run} --from HOST"
        );
        Ending::new(outcome, text)
    }

    /// The temporary changes that were not reverted: etcd may be down because of them until the run is resumed.
    fn open_give_backs(&self) -> String {
        self.recorder.with_state(|state| {
            let steps = owed_give_backs(self.plan, state).into_iter();
            let calls = steps.flat_map(|step| step.calls.iter().filter(|call| !state.is_call_done(&step.path, call)));
            calls.map(|call| format!("; still to do: {} on {}", call.describe, place(call))).collect()
        })
    }

    /// Gives holds back as far as possible although the journal cannot be written, and reports each.
    async fn give_back_unrecorded(&self) -> String {
        if let Some(LockLost::Adopted(why)) = self.lost().await {
            return format!("; {why}: nothing was given back");
        }
        let state = self.recorder.state();
        let mut said = String::new();
        for step in owed_give_backs(self.plan, &state) {
            for call in &step.calls {
                let done = attempt::give_back(self, step, call).await;
                let words = if done { "done" } else { "NOT done" };
                said.push_str(&format!("; {} on {}: {words}", call.describe, place(call)));
            }
        }
        said
    }

    pub(super) fn summary(&self, outcome: RunOutcome) -> String {
        let run = &self.plan.run;
        match outcome {
            RunOutcome::Done => format!("{}: done", self.plan.title),
            RunOutcome::DoneUncleanly => format!(
                "done, but a clean-up failed; try it again: etcdops resume {run}; if it keeps failing: etcdops runs abandon {run}"
            ),
            RunOutcome::Failed => {
                format!("a step failed; when its cause is gone: etcdops resume {run}{}", self.if_stuck())
            }
            RunOutcome::InDoubt => {
                format!("the outcome of a call is unknown; look first: etcdops runs show {run}{}", self.if_stuck())
            }
            RunOutcome::Stopped => format!("stopped{}; continue with: etcdops resume {run}", self.open_give_backs()),
            RunOutcome::Refused if self.recorder.with_state(|state| state.stopping) => {
                "stopped before the first change; nothing was changed".to_owned()
            }
            RunOutcome::Refused if !self.plan.changes_anything() => {
                "a step failed; this runbook changes nothing".to_owned()
            }
            RunOutcome::Refused => "refused; nothing was changed".to_owned(),
        }
    }

    /// The runbook's advice for the first failed step.
    fn if_stuck(&self) -> String {
        let failed = |step: &&PlannedStep| {
            let end = self.recorder.with_state(|state| state.steps.get(&step.path).copied());
            end.is_some_and(|end| end != Outcome::Done)
        };
        let step = self.plan.steps.iter().find(failed);
        let text = step.and_then(|step| step.if_stuck.as_ref());
        text.map_or_else(String::new, |text| format!("; {text}"))
    }
}

fn place(call: &PlannedCall) -> &str {
    call.host.as_deref().unwrap_or("the cluster")
}
