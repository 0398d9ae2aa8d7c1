//! Why a run stops, and how it ended.

use super::Driver;
use super::gate::Excess;
use crate::base::id::RunId;
use crate::engine::event::{CallEnd, EventKind, Outcome, RunOutcome};
use crate::engine::plan::promises::{Promise, Shortfall};
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::run::executor;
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
    /// Another process has resumed or abandoned this run. This process must not even release its holds.
    Taken(String),
    /// The run would lose more than was confirmed, and has replaced no data yet.
    Exceeded(Excess),
    /// The plan is inconsistent with its actions, which is a bug in etcdops.
    Bug(String),
}

impl Halt {
    /// If several calls of a step halt, the reason with the highest priority is reported.
    pub(super) fn weight(&self) -> u8 {
        match self {
            Self::Stop | Self::Exceeded(_) => 0,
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
    /// The headline, such as `failed to start etcd on etcd-2`.
    pub what: String,
    /// The cause and the consequences, one line each.
    pub causes: Vec<String>,
    /// What to do next, one line each.
    pub hints: Vec<String>,
    /// etcdops itself is at fault.
    pub bug: bool,
    /// A promise was broken, so `causes` already describes the state of the cluster.
    pub broke_promise: bool,
    /// The run has abandoned itself, because it would have lost more than was confirmed.
    pub is_withdrawn: bool,
}

impl Ending {
    pub fn new(outcome: RunOutcome, what: impl Into<String>) -> Self {
        Self {
            outcome,
            what: what.into(),
            causes: Vec::new(),
            hints: Vec::new(),
            bug: false,
            broke_promise: false,
            is_withdrawn: false,
        }
    }

    #[must_use]
    pub fn causes<T: Into<String>>(mut self, causes: impl IntoIterator<Item = T>) -> Self {
        self.causes.extend(causes.into_iter().map(Into::into));
        self
    }

    #[must_use]
    pub fn hints<T: Into<String>>(mut self, hints: impl IntoIterator<Item = T>) -> Self {
        self.hints.extend(hints.into_iter().map(Into::into));
        self
    }

    /// Appends "nothing was changed" to the causes.
    #[must_use]
    pub fn unchanged(self) -> Self {
        self.causes(["nothing was changed"])
    }

    /// Adds the command that abandons the run, unless the hints already have it.
    #[must_use]
    pub(in crate::engine::run) fn with_abandon_hint(mut self, run: &RunId) -> Self {
        let hint = format!("or abandon the run: etcdops runs abandon {run}");
        if !self.hints.contains(&hint) {
            self.hints.push(hint);
        }
        self
    }

    /// All lines, as the journal records them.
    pub fn text(&self) -> String {
        let lines = std::iter::once(&self.what).chain(&self.causes).chain(&self.hints);
        lines.map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

impl Driver<'_, '_> {
    /// Ends a run that halted in the middle of a step. Holds are still released if only the journal has failed.
    pub(super) async fn halted(&self, halt: Halt) -> Ending {
        let began = self.recorder.with_state(|state| state.changes_began);
        match halt {
            Halt::Now => {
                let _kept = self.recorder.record(EventKind::Interrupted { how: "now".to_owned() });
                match self.current_outcome() {
                    RunOutcome::InDoubt => {
                        self.in_doubt("interrupted in the middle of a step").causes(self.open_give_backs())
                    }
                    outcome => self.summary(outcome),
                }
            }
            Halt::Journal(error) => {
                let cleanup = self.give_back_unrecorded().await;
                if !began {
                    return Ending::new(RunOutcome::Refused, error.to_string()).unchanged().causes(cleanup);
                }
                let ending = Ending::new(RunOutcome::InDoubt, error.to_string());
                let ending = ending.causes(["The run stopped making changes."]).causes(cleanup);
                ending.hints(self.resume_hints("make the journal writable, then run"))
            }
            Halt::Exceeded(excess) => Box::pin(self.withdraw(excess)).await,
            Halt::Taken(reason) => self.taken(&reason),
            Halt::Stop => self.summary(RunOutcome::Stopped),
            Halt::Bug(reason) => {
                Ending { bug: true, ..Ending::new(RunOutcome::Failed, format!("internal error: {reason}")) }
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

    pub(super) fn taken(&self, reason: &str) -> Ending {
        let outcome = self.current_outcome();
        let changes = match outcome {
            RunOutcome::Refused => "This process changed nothing.",
            _ => "This process stopped making changes.",
        };
        Ending::new(outcome, reason).causes([changes]).hints([
            "check the cluster: etcdops health".to_owned(),
            format!("only if no other process is running it: etcdops resume {} --from HOST", self.plan.run),
        ])
    }

    /// The temporary changes that were not reverted: etcd may be down because of them until the run is resumed.
    fn open_give_backs(&self) -> Vec<String> {
        self.recorder.with_state(|state| {
            let steps = owed_give_backs(self.plan, state).into_iter();
            let calls = steps.flat_map(|step| step.calls.iter().filter(|call| !state.is_call_done(&step.path, call)));
            calls.map(|call| format!("Pending cleanup: {}", action(call))).collect()
        })
    }

    /// Tries to release the holds although the journal is not writable. Returns a status line for each.
    async fn give_back_unrecorded(&self) -> Vec<String> {
        if let Some(LockLost::Adopted(reason)) = self.lost().await {
            return vec![format!("Cleanup was skipped: {reason}")];
        }
        let state = self.recorder.state();
        let mut lines = Vec::new();
        for step in owed_give_backs(self.plan, &state) {
            for call in &step.calls {
                let result = if executor::give_back(self, step, call).await { "done" } else { "FAILED" };
                lines.push(format!("Cleanup {result}: {}", action(call)));
            }
        }
        lines
    }

    pub(super) fn summary(&self, outcome: RunOutcome) -> Ending {
        match outcome {
            RunOutcome::Done => Ending::new(outcome, format!("{}: done", self.plan.title)),
            RunOutcome::DoneUncleanly => self
                .failure(outcome)
                .causes(["Only the cleanup failed. All other steps are done."])
                .hints(self.resume_hints("retry the cleanup")),
            RunOutcome::Failed => {
                self.failure(outcome).hints(self.resume_hints("fix the cause, then run")).hints(self.if_stuck())
            }
            RunOutcome::InDoubt => self.in_doubt("the outcome of a step is unknown").hints(self.if_stuck()),
            RunOutcome::Stopped => Ending::new(outcome, "the run was interrupted")
                .causes(self.open_give_backs())
                .hints(self.resume_hints("continue with")),
            RunOutcome::Refused if self.recorder.with_state(|state| state.stopping) => {
                Ending::new(outcome, "the run was interrupted before its first change").unchanged()
            }
            RunOutcome::Refused => self.failure(outcome).unchanged(),
        }
    }

    fn resume_hints(&self, condition: &str) -> [String; 2] {
        let run = &self.plan.run;
        [format!("{condition}: etcdops resume {run}"), format!("or abandon the run: etcdops runs abandon {run}")]
    }

    /// The calls that failed or are in doubt, in the order of the plan, each with its cause and its own hint.
    fn failed_calls(&self) -> Vec<FailedCall<'_>> {
        self.recorder.with_state(|state| {
            let failures = self.plan.calls().filter_map(|(step, call)| {
                let found = state.call(&step.path, call.host.as_deref())?;
                let (reason, hint) = match &found.end {
                    Some(CallEnd::Failed { why: reason, hint }) => (Some(reason), hint.as_ref()),
                    Some(CallEnd::InDoubt { why: reason }) => (Some(reason), None),
                    None if found.in_doubt() => (None, None),
                    _ => return None,
                };
                let named = |text: &String| self.plan.in_names(text);
                Some(FailedCall { call, reason: reason.map(named), hint: hint.map(named), in_doubt: found.in_doubt() })
            });
            failures.collect()
        })
    }

    /// Names the first failed call in the headline, and the others below it.
    fn failure(&self, outcome: RunOutcome) -> Ending {
        let failures = self.failed_calls();
        let broken = self.recorder.with_state(|state| state.broken.clone());
        if !broken.is_empty() {
            let flags = if broken.iter().any(|one| one.promise == Promise::Data) { " --deep" } else { "" };
            return Ending { broke_promise: true, ..Ending::new(outcome, "the cluster is not as the plan promised") }
                .causes(promised_and_found(&broken))
                .causes(failures.iter().map(|failure| self.plan.in_names(&failure.line())))
                .hints([format!("find the cause: etcdops health{flags}")]);
        }
        let Some((first, others)) = failures.split_first() else {
            return Ending::new(outcome, "a step failed");
        };
        // A step that only waits has no action to name, so its cause is the headline.
        let ending = match &first.reason {
            Some(reason) if first.call.action.name == "wait" && first.call.host.is_none() => {
                Ending::new(outcome, reason)
            }
            reason => Ending::new(outcome, self.plan.in_names(&first.headline())).causes(reason.clone()),
        };
        let ending = ending.causes(promised_and_found(self.outage.take().as_slice()));
        ending.causes(others.iter().map(|other| self.plan.in_names(&other.line()))).hints(own_hints(&failures))
    }

    fn in_doubt(&self, what: &str) -> Ending {
        let failures = self.failed_calls();
        Ending::new(RunOutcome::InDoubt, what)
            .causes(failures.iter().map(|failure| self.plan.in_names(&failure.line())))
            .hints(own_hints(&failures))
            .hints([format!("review the run: etcdops runs show {}", self.plan.run)])
            .hints(self.resume_hints("check the step and continue"))
    }

    /// The runbook's advice for the first failed step, unless another host is at fault.
    fn if_stuck(&self) -> Option<String> {
        let failed = |step: &&PlannedStep| {
            let end = self.recorder.with_state(|state| state.steps.get(&step.path).copied());
            end.is_some_and(|end| end != Outcome::Done)
        };
        self.plan.steps.iter().find(failed).filter(|step| !self.failed_hosts.are_outside(step))?.if_stuck.clone()
    }
}

/// A call that failed or whose outcome is unknown.
struct FailedCall<'p> {
    call: &'p PlannedCall,
    reason: Option<String>,
    hint: Option<String>,
    in_doubt: bool,
}

impl FailedCall<'_> {
    fn headline(&self) -> String {
        match (&self.call.host, self.call.action.name.as_str()) {
            _ if self.in_doubt => format!("tried to {}, outcome unknown", action(self.call)),
            (Some(host), "wait") => format!("a check failed on {host}"),
            (None, "wait") => "a check failed".to_owned(),
            _ => format!("failed to {}", action(self.call)),
        }
    }

    fn line(&self) -> String {
        self.reason.as_ref().map_or_else(|| self.headline(), |reason| format!("{}: {reason}", self.headline()))
    }
}

/// Each promise once, followed by its evidence.
fn promised_and_found(broken: &[Shortfall]) -> Vec<String> {
    let mut lines = Vec::new();
    for same in broken.chunk_by(|one, other| one.promised == other.promised) {
        lines.push(format!("Promised: {}.", same[0].promised));
        lines.extend(same.iter().map(|one| format!("Found: {}", one.found)));
    }
    lines
}

/// The hints of these calls, without duplicates.
fn own_hints(failures: &[FailedCall<'_>]) -> Vec<String> {
    let mut hints: Vec<String> = Vec::new();
    for hint in failures.iter().filter_map(|failure| failure.hint.as_ref()) {
        if !hints.contains(hint) {
            hints.push(hint.clone());
        }
    }
    hints
}

/// For example, `start etcd on etcd-2`.
fn action(call: &PlannedCall) -> String {
    call.host.as_ref().map_or_else(|| call.describe.clone(), |host| format!("{} on {host}", call.describe))
}
