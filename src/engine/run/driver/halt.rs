//! Why a run stops, and how it ended.

use super::Driver;
use super::gate::ExcessLoss;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::id::RunId;
use crate::engine::event::{CallEnd, EventKind, Outcome, RunOutcome};
use crate::engine::plan::hooks::HookOutcome;
use crate::engine::plan::promises::{Promise, UnmetPromise};
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::engine::registry;
use crate::engine::run::executor;
use crate::engine::run::journal::{JournalError, WriteFault};
use crate::engine::run::lock::LockLost;
use crate::engine::run::next::list_due_releases;
use crate::engine::run::pause::Pause;
use crate::engine::run::state::{CallState, State};
use crate::step::{Brief, Risk};

/// Why a run stops in the middle of a step.
#[derive(Debug)]
pub enum Halt {
    /// The first Ctrl-C: this call was not started.
    Interrupted,
    /// The run waits at a manual step, and keeps its holds.
    Paused,
    /// The second Ctrl-C, in the middle of a call.
    Aborted,
    /// The journal cannot be written: nothing more may be changed.
    Journal(JournalError),
    /// Another process has resumed or abandoned this run. This process must not even release its holds.
    TakenOver(String),
    /// The run would lose more than was confirmed, and has replaced no data yet.
    LossExceeded(ExcessLoss),
    /// The plan is inconsistent with its actions, which is a bug in etcdops.
    Bug(String),
}

impl Halt {
    /// If several calls of a step halt, the reason with the highest priority is reported.
    pub(super) fn priority(&self) -> u8 {
        match self {
            Self::Interrupted | Self::Paused | Self::LossExceeded(_) => 0,
            Self::Aborted => 1,
            Self::Journal(_) => 2,
            Self::TakenOver(_) => 3,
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
pub struct RunResult {
    pub outcome: RunOutcome,
    /// The headline, such as `failed to start etcd on etcd-2`.
    pub headline: String,
    /// The cause and the consequences, one line each.
    pub causes: Vec<String>,
    pub hint: Hint,
    /// etcdops itself is at fault.
    pub bug: bool,
    /// A promise was broken, so `causes` already describes the state of the cluster.
    pub broke_promise: bool,
    /// The run has abandoned itself, because it would have lost more than was confirmed.
    pub is_auto_abandoned: bool,
    /// The run waits at a manual step, whose instruction is the headline.
    pub is_paused: bool,
    /// The run has ended because its journal could not be written.
    pub journal_fault: Option<WriteFault>,
}

impl RunResult {
    pub fn new(outcome: RunOutcome, headline: impl Into<String>) -> Self {
        Self {
            outcome,
            headline: headline.into(),
            causes: Vec::new(),
            hint: Hint::default(),
            bug: false,
            broke_promise: false,
            is_auto_abandoned: false,
            is_paused: false,
            journal_fault: None,
        }
    }

    pub fn from_journal_error(outcome: RunOutcome, error: &JournalError) -> Self {
        Self { journal_fault: error.write_fault(), ..Self::new(outcome, error.to_string()) }
    }

    #[must_use]
    pub fn causes<T: Into<String>>(mut self, causes: impl IntoIterator<Item = T>) -> Self {
        self.causes.extend(causes.into_iter().map(Into::into));
        self
    }

    #[must_use]
    pub fn hint(self, more: impl Into<Hint>) -> Self {
        Self { hint: self.hint.line(more), ..self }
    }

    /// Appends "nothing was changed" to the causes.
    #[must_use]
    pub fn unchanged(self) -> Self {
        self.causes(["nothing was changed"])
    }

    /// Adds the command that abandons the run, unless the hints already have it.
    #[must_use]
    pub(in crate::engine::run) fn with_abandon_hint(self, run: &RunId) -> Self {
        let abandon = suggest_abandoning(run);
        let is_known = self.hint.lines().any(|line| line == abandon);
        if is_known { self } else { self.hint(abandon) }
    }

    /// All lines, as the journal records them.
    pub fn text(&self) -> String {
        let mut lines = vec![self.headline.clone()];
        lines.extend_from_slice(&self.causes);
        lines.extend(self.hint.lines().map(|line| line.to_string()));
        lines.join("\n")
    }
}

impl Driver<'_, '_> {
    /// Ends a run that halted in the middle of a step. Holds are still released if only the journal has failed.
    pub(super) async fn handle_halt(&self, halt: Halt) -> RunResult {
        let began = self.recorder.with_state(|state| state.changes_began);
        match halt {
            Halt::Aborted => {
                let _kept = self.recorder.record(EventKind::Interrupted { how: "now".to_owned() });
                match self.current_outcome() {
                    RunOutcome::InDoubt => self
                        .report_in_doubt("interrupted in the middle of a step")
                        .causes(self.describe_pending_releases()),
                    outcome => self.report_outcome(outcome),
                }
            }
            Halt::Journal(error) => {
                let cleanup = self.release_without_journal().await;
                if !began {
                    return RunResult::from_journal_error(RunOutcome::Refused, &error).unchanged().causes(cleanup);
                }

                RunResult::from_journal_error(RunOutcome::InDoubt, &error)
                    .causes(["The run stopped making changes."])
                    .causes(cleanup)
                    .hint(Hint::repair("make the journal writable").and_run(self.resume_command()))
                    .with_abandon_hint(&self.plan.run)
            }
            Halt::LossExceeded(excess) => Box::pin(self.roll_back_and_abandon(excess)).await,
            Halt::TakenOver(reason) => self.report_takeover(&reason),
            Halt::Interrupted => self.report_outcome(RunOutcome::Stopped),
            Halt::Paused => match Pause::find(self.plan, &self.recorder.state(), self.transport.now()) {
                Some(pause) => pause.to_result(self.plan),
                None => self.report_outcome(RunOutcome::Stopped),
            },
            Halt::Bug(reason) => {
                RunResult { bug: true, ..RunResult::new(RunOutcome::Failed, format!("internal error: {reason}")) }
            }
        }
    }

    /// The outcome if the run ends now.
    fn current_outcome(&self) -> RunOutcome {
        self.recorder.with_state(|state| {
            if state.calls.values().any(CallState::is_in_doubt) {
                RunOutcome::InDoubt
            } else if state.changes_began {
                RunOutcome::Stopped
            } else {
                RunOutcome::Refused
            }
        })
    }

    pub(super) fn report_takeover(&self, reason: &str) -> RunResult {
        let outcome = self.current_outcome();
        let changes = match outcome {
            RunOutcome::Refused => "This process changed nothing.",
            _ => "This process stopped making changes.",
        };
        let resume = self.resume_command().arg("--from").placeholder("HOST");
        RunResult::new(outcome, reason)
            .causes([changes])
            .hint(Hint::when("check the cluster", etcdops("health")))
            .hint(Hint::when("only if no other process is running it", resume))
    }

    /// The temporary changes that were not reverted: etcd may be down because of them until the run is resumed.
    fn describe_pending_releases(&self) -> Vec<String> {
        let mut lines = Vec::new();
        self.recorder.with_state(|state| {
            for step in list_due_releases(self.plan, state) {
                for call in &step.calls {
                    if !state.is_call_done(&step.path, call) {
                        lines.push(format!("Pending cleanup: {}", describe_call(call)));
                    }
                }
            }
        });

        for due in self.list_owed_hooks(HookOutcome::Interrupted) {
            lines.push(format!("Pending cleanup: {}", due.hook.label()));
        }
        lines
    }

    /// Tries to release the holds although the journal is not writable. Returns a status line for each.
    async fn release_without_journal(&self) -> Vec<String> {
        if let Some(LockLost::Adopted(reason)) = self.check_lock().await {
            return vec![format!("Cleanup was skipped: {reason}")];
        }

        let state = self.recorder.state();
        let mut lines = Vec::new();
        for step in list_due_releases(self.plan, &state) {
            for call in &step.calls {
                let result = if executor::release_hold(self, step, call).await { "done" } else { "FAILED" };
                lines.push(format!("Cleanup {result}: {}", describe_call(call)));
            }
        }
        lines
    }

    pub(super) fn report_outcome(&self, outcome: RunOutcome) -> RunResult {
        match outcome {
            RunOutcome::Done => RunResult::new(outcome, format!("{}: done", self.plan.title)),
            RunOutcome::DoneUncleanly => self
                .report_failure(outcome)
                .causes(["Only the cleanup failed. All other steps are done."])
                .hint(self.suggest_resuming("retry the cleanup")),
            RunOutcome::Failed => {
                let failure = self.report_failure(outcome);
                if abandons_run(&failure.hint) {
                    return failure;
                }
                failure
                    .hint(Hint::text("fix the cause").and_run(self.resume_command()))
                    .hint(suggest_abandoning(&self.plan.run))
                    .hint(self.stuck_hint())
            }
            RunOutcome::InDoubt => self.report_in_doubt("the outcome of a step is unknown").hint(self.stuck_hint()),
            RunOutcome::Stopped => RunResult::new(outcome, "the run was interrupted")
                .causes(self.describe_pending_releases())
                .hint(self.suggest_resuming("continue with")),
            RunOutcome::Refused if self.recorder.with_state(|state| state.stopping) => {
                RunResult::new(outcome, "the run was interrupted before its first change").unchanged()
            }
            RunOutcome::Refused => self.report_failure(outcome).unchanged(),
        }
    }

    fn resume_command(&self) -> Command {
        etcdops("resume").arg(&self.plan.run)
    }

    fn suggest_resuming(&self, purpose: &str) -> Hint {
        Hint::when(purpose, self.resume_command()).line(suggest_abandoning(&self.plan.run))
    }

    /// The calls that failed or are in doubt, in the order of the plan, each with its cause and its own hint.
    fn failed_calls(&self) -> Vec<FailedCall<'_>> {
        self.recorder.with_state(|state| {
            self.plan.calls().filter_map(|(step, call)| FailedCall::find(self.plan, state, step, call)).collect()
        })
    }

    /// Names the first failed call in the headline, and the others below it.
    fn report_failure(&self, outcome: RunOutcome) -> RunResult {
        let failures = self.failed_calls();
        let broken = self.recorder.with_state(|state| state.broken_promises.clone());
        if !broken.is_empty() {
            return self.report_broken_promises(outcome, &broken, &failures);
        }
        if let Some(failure) = self.report_failed_hook(outcome) {
            return failure.causes(self.describe_failures(&failures));
        }
        let Some((first, others)) = failures.split_first() else {
            return RunResult::new(outcome, "a step failed");
        };

        // A step that only waits has no action to name, so its cause is the headline.
        let mut ending = match &first.reason {
            Some(reason) if first.call.effects().only_waits() && first.call.host.is_none() => {
                RunResult::new(outcome, reason)
            }
            reason => RunResult::new(outcome, self.plan.replace_member_ids(&first.headline())).causes(reason.clone()),
        };

        // A refused run says that nothing at all was changed.
        if let Some(host) = &first.call.host
            && first.is_unattempted_change
            && outcome != RunOutcome::Refused
        {
            ending.causes.push(format!("This step changed nothing on {host}."));
        }

        ending
            .causes(describe_broken_promises(self.outage.take().as_slice()))
            .causes(self.describe_failures(others))
            .hint(collect_hints(&failures))
    }

    fn report_failed_hook(&self, outcome: RunOutcome) -> Option<RunResult> {
        self.recorder.with_state(|state| {
            let (hook, error) = state.find_failed_hook(self.plan)?;
            let headline = format!("the {} failed", hook.label());
            Some(RunResult::new(outcome, headline).causes([error, "`--no-hooks` skips all hooks."]))
        })
    }

    fn report_broken_promises(
        &self,
        outcome: RunOutcome,
        broken: &[UnmetPromise],
        failures: &[FailedCall<'_>],
    ) -> RunResult {
        let mut health = etcdops("health");
        if broken.iter().any(|one| one.promise == Promise::Data) {
            health = health.arg("--deep");
        }

        let mut ending = RunResult::new(outcome, "the cluster is not as the plan promised");
        ending.broke_promise = true;
        ending
            .causes(describe_broken_promises(broken))
            .causes(self.describe_failures(failures))
            .hint(Hint::when("find the cause", health))
    }

    fn describe_failures(&self, failures: &[FailedCall<'_>]) -> Vec<String> {
        failures.iter().map(|failure| self.plan.replace_member_ids(&failure.line())).collect()
    }

    fn report_in_doubt(&self, headline: &str) -> RunResult {
        let failures = self.failed_calls();
        RunResult::new(RunOutcome::InDoubt, headline)
            .causes(self.describe_failures(&failures))
            .hint(collect_hints(&failures))
            .hint(Hint::when("review the run", etcdops("runs show").arg(&self.plan.run)))
            .hint(self.suggest_resuming("check the step and continue"))
    }

    /// The runbook's advice for the first failed step, unless another host is at fault.
    fn stuck_hint(&self) -> Hint {
        let failed_step = self.plan.steps.iter().find(|step| self.has_step_failed(step));
        let related_step = failed_step.filter(|step| !self.failed_hosts.are_unrelated_to(step));
        let advice = related_step.and_then(|step| step.if_stuck.as_deref());
        Hint::default().or_at_own_risk(advice.map_or_default(Hint::from_runbook))
    }

    fn has_step_failed(&self, step: &PlannedStep) -> bool {
        self.recorder.with_state(|state| state.steps.get(&step.path).is_some_and(|end| *end != Outcome::Done))
    }
}

/// A call that failed or whose outcome is unknown.
struct FailedCall<'p> {
    call: &'p PlannedCall,
    reason: Option<String>,
    hint: Option<Hint>,
    in_doubt: bool,
    /// The call would have changed something, and failed before it was made.
    is_unattempted_change: bool,
}

impl<'p> FailedCall<'p> {
    /// Returns `None` if the call is done or has not started.
    fn find(plan: &Plan, state: &State, step: &PlannedStep, call: &'p PlannedCall) -> Option<Self> {
        let recorded = state.call(&step.path, call.host.as_deref())?;
        let (reason, hint) = match &recorded.end {
            Some(CallEnd::Failed { why: reason, hint, .. }) => (Some(reason), hint.as_ref()),
            Some(CallEnd::InDoubt { why: reason }) => (Some(reason), None),
            None if recorded.is_in_doubt() => (None, None),
            _ => return None,
        };

        Some(Self {
            call,
            reason: reason.map(|text| plan.replace_member_ids(text)),
            hint: hint.map(|hint| hint.map_words(|text| plan.replace_member_ids(text))),
            in_doubt: recorded.is_in_doubt(),
            is_unattempted_change: step.risk > Risk::ReadOnly && recorded.last_attempt() == 0,
        })
    }

    fn headline(&self) -> String {
        match (&self.call.host, self.call.effects().only_waits()) {
            _ if self.in_doubt => format!("tried to {}, outcome unknown", describe_call(self.call)),
            (Some(host), true) => format!("a check failed on {host}"),
            (None, true) => "a check failed".to_owned(),
            _ => format!("failed to {}", describe_call(self.call)),
        }
    }

    fn line(&self) -> String {
        match &self.reason {
            Some(reason) => format!("{}: {reason}", self.headline()),
            None => self.headline(),
        }
    }
}

/// Each promise once, followed by its evidence.
fn describe_broken_promises(broken: &[UnmetPromise]) -> Vec<String> {
    let mut lines = Vec::new();
    for same in broken.chunk_by(|one, other| one.promised == other.promised) {
        lines.push(format!("Promised: {}.", same[0].promised));
        lines.extend(same.iter().map(|one| format!("Found: {}", one.found)));
    }
    lines
}

/// Whether the first thing that a hint says to run is `runs abandon`, so that a resume is pointless.
fn abandons_run(hint: &Hint) -> bool {
    hint.steps().next().is_some_and(|command| command.starts_with(&["runs", "abandon"]))
}

fn suggest_abandoning(run: &RunId) -> Hint {
    Hint::default().or(Hint::when("abandon the run", etcdops("runs abandon").arg(run)))
}

fn collect_hints(failures: &[FailedCall<'_>]) -> Hint {
    Hint::merge(failures.iter().filter_map(|failure| failure.hint.clone()))
}

/// For example, `start etcd on etcd-2`. The host cannot follow a description of several clauses, so the action's brief
/// replaces that.
fn describe_call(call: &PlannedCall) -> String {
    let Some(host) = &call.host else { return call.describe.clone() };

    let has_several_clauses = [", ", "; ", " ("].iter().any(|separator| call.describe.contains(separator));
    let brief = registry::build_action(&call.action).map(|action| action.brief());
    match brief {
        Ok(Brief::Text(text)) if has_several_clauses => format!("{text} on {host}"),
        Ok(Brief::Minor(text)) if has_several_clauses => format!("{text} on {host}"),
        _ => format!("{} on {host}", call.describe),
    }
}
