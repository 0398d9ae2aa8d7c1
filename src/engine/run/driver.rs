//! The main loop of a run, which executes and records one step after another.

mod cache;
mod gate;
mod halt;
mod hooks;
mod recheck;
mod start_gate;
mod starts;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt;

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::engine::event::{CallEnd, EventKind, Operator, Outcome, RunOutcome};
use crate::engine::plan::promises::Promises;
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::op::host::RunAttempt;
use crate::op::{self, Call, CallError, Fault, ProgressSink, Reply};
use crate::transport::Transport;

pub(super) use self::cache::Reuse;
pub use self::halt::{Halt, RunResult};
pub use self::hooks::run_hooks_before_abandonment;
pub use self::recheck::{UndoneCall, find_undone_service_calls};
pub(super) use self::starts::Preparation;
use super::confirmation::Confirmation;
use super::executor::{CallExecutor, add_duration};
use super::interrupt::Interrupt;
use super::lock::{self, LockLost, LockedHosts};
use super::next::{Next, choose_next};
use super::recorder::{JournalTail, Recorder};
use super::verify::OutageTracker;
use super::watchdog::FailedHosts;
use super::{left_behind, summary};

/// Executes a confirmed plan.
pub struct Driver<'a, 'r> {
    pub(super) plan: &'a Plan,
    pub(super) transport: &'a dyn Transport,
    pub(super) recorder: &'a Recorder<'r>,
    pub(super) interrupt: &'a Interrupt,
    /// Identifies this process in the lock markers.
    attempt: RunAttempt,
    pub(super) operator: Operator,
    /// The manual step that the operator has declared done.
    pub(super) acknowledged: Option<String>,
    skips_hooks: bool,
    /// An earlier process has made changes.
    is_resumed: bool,
    /// An earlier process has made the plan.
    pub(super) is_plan_stored: bool,
    pub(super) locked: LockedHosts,
    pub(super) promises: Promises,
    pub(super) outage: OutageTracker,
    pub(super) failed_hosts: FailedHosts,
    /// The records that each host's journal copy still lacks. The mutex is held while sending, so that records arrive
    /// in order.
    unsent_records: tokio::sync::Mutex<BTreeMap<String, JournalTail>>,
    preparations: starts::Preparations,
    cache: cache::QueryCache,
}

impl<'a, 'r> Driver<'a, 'r> {
    pub fn new(
        confirmation: &Confirmation<'a>,
        recorder: &'a Recorder<'r>,
        operator: &Operator,
        interrupt: &'a Interrupt,
        locked: LockedHosts,
    ) -> Self {
        Self {
            acknowledged: confirmation.acknowledged().map(str::to_owned),
            skips_hooks: confirmation.skips_hooks(),
            locked,
            ..Self::without_confirmation(recorder, operator, interrupt)
        }
    }

    /// A driver that holds no lock. Only the hooks of an abandonment may run with it.
    fn without_confirmation(recorder: &'a Recorder<'r>, operator: &Operator, interrupt: &'a Interrupt) -> Self {
        Self {
            plan: recorder.plan,
            transport: recorder.transport,
            recorder,
            interrupt,
            attempt: operator.attempt(),
            operator: operator.clone(),
            acknowledged: None,
            skips_hooks: false,
            is_resumed: recorder.with_state(|state| state.changes_began),
            is_plan_stored: false,
            locked: LockedHosts::default(),
            promises: Promises::from_plan(recorder.plan),
            outage: OutageTracker::default(),
            failed_hosts: FailedHosts::default(),
            unsent_records: tokio::sync::Mutex::default(),
            preparations: starts::Preparations::default(),
            cache: cache::QueryCache::default(),
        }
    }

    /// Runs the remaining steps.
    pub async fn run(&self) -> RunResult {
        // Copy the journal before the first change, so that another bastion can resume the run.
        self.copy_journal().await;

        let end = self.run_interruptible(async {
            self.record_skipped_hooks()?;
            self.recheck_holds().await?;
            self.recheck_services().await?;
            self.recheck_restores().await?;
            self.record_baseline().await?;
            self.run_steps().await
        });
        self.finish(end.await).await
    }

    /// Runs the remaining steps without the rechecks of a resume.
    pub(super) async fn continue_in_process(&self) -> RunResult {
        let end = self.run_interruptible(self.run_steps()).await;
        self.finish(end).await
    }

    /// The second Ctrl-C cancels `work` immediately, including its queries.
    async fn run_interruptible(
        &self,
        work: impl Future<Output = Result<RunOutcome, Halt>>,
    ) -> Result<RunOutcome, Halt> {
        tokio::select! {
            biased;
            end = work => end,
            () = self.interrupt.wait_for_abort() => Err(Halt::Aborted),
        }
    }

    async fn finish(&self, mut end: Result<RunOutcome, Halt>) -> RunResult {
        // The run may look finished because another process has continued it meanwhile.
        let lost = if end.is_ok() { self.check_lock().await } else { None };
        if let Some(LockLost::Adopted(reason)) = &lost {
            end = Err(Halt::TakenOver(reason.clone()));
        }
        let is_taken_over = matches!(end, Err(Halt::TakenOver(_)));

        let ending = match end {
            Ok(outcome) => self.report_outcome(outcome),
            Err(halt) => self.handle_halt(halt).await,
        };

        let ending = match ending.outcome {
            RunOutcome::Done | RunOutcome::Refused => self.unlock(ending, is_taken_over).await,
            _ if is_taken_over => ending,
            _ if ending.is_auto_abandoned => self.unlock(ending, false).await,
            _ => self.unlock_unless_unfinished(ending).await,
        };

        self.recorder.record_end(&ending);
        if ending.is_auto_abandoned {
            // If this record is lost, a resume stops at the same check.
            let _ = self.recorder.record(EventKind::Abandoned { operator: self.operator.clone() });
        }

        // After a takeover, the journal copies on the hosts belong to the other process.
        let owns_journal_copies = !is_taken_over && !matches!(lost, Some(LockLost::Gone(_)));
        if owns_journal_copies {
            self.copy_journal().await;
        }
        ending
    }

    /// Unlocks the hosts if the failed run holds nothing, so that it does not block a repair. `resume` locks them
    /// again. Otherwise keeps the lock and explains why.
    async fn unlock_unless_unfinished(&self, mut ending: RunResult) -> RunResult {
        let blockers = self.recorder.with_state(|state| left_behind::list_blockers(self.plan, state));
        let is_in_doubt = ending.outcome == RunOutcome::InDoubt;
        if blockers.is_empty() && !is_in_doubt {
            return self.unlock(ending, false).await;
        }
        if self.locked.hosts.is_empty() {
            return ending;
        }

        // A pause already lists its holds, and an in-doubt result its calls and any unrecorded cleanup.
        if !is_in_doubt && !ending.is_paused {
            ending.causes.extend(blockers);
        }
        ending
            .causes(["The hosts stay locked until this run is resumed or abandoned."])
            .with_abandon_hint(&self.plan.run)
    }

    /// Removes the markers. This happens before the end is recorded, so that a finished run never blocks the next one.
    /// After a takeover, only markers that certainly belong to this process are removed.
    async fn unlock(&self, ending: RunResult, is_taken_over: bool) -> RunResult {
        let mut markers = self.locked.markers_to_clear(&self.attempt);
        if is_taken_over {
            markers.retain(|marker| marker.attempt.is_some());
        }

        let still_locked = lock::clear_markers(&self.plan.run, self.transport, &markers).await;
        if still_locked.is_empty() {
            return ending;
        }

        let began = self.recorder.with_state(|state| state.changes_began);
        let mut ending = lock::report_remaining_markers(ending, self.plan, &still_locked, began);
        if ending.outcome == RunOutcome::Done {
            ending.outcome = RunOutcome::DoneUncleanly;
        }
        ending
    }

    async fn run_steps(&self) -> Result<RunOutcome, Halt> {
        loop {
            if self.interrupt.is_stop_requested() && !self.recorder.with_state(|state| state.stopping) {
                self.recorder.record(EventKind::Interrupted { how: "after the current step".to_owned() })?;
            }

            let next = self.recorder.with_state(|state| choose_next(self.plan, state));
            let checkpoint = self.recorder.with_state(|state| self.due_checkpoint(state, next));
            let hook = self.recorder.with_state(|state| self.due_hook(state, next));
            let end = match (checkpoint, hook, next) {
                (Some(checkpoint), ..) => Box::pin(self.verify(checkpoint)).await,
                (None, Some(hook), _) => Box::pin(self.run_hook(hook)).await,
                (None, None, Next::Step(index)) => {
                    self.record_cold_start(index).await?;
                    self.with_quorum_watch(index, self.run_step(&self.plan.steps[index])).await
                }
                (None, None, Next::End(outcome)) => return Ok(outcome),
            };

            match end {
                // After the first Ctrl-C the loop continues, so that holds are released.
                Ok(()) | Err(Halt::Interrupted) => {}
                Err(halt) => return Err(halt),
            }
        }
    }

    async fn run_step(&self, step: &PlannedStep) -> Result<(), Halt> {
        let refusal = match Box::pin(self.check_loss(step)).await? {
            Some(refusal) => Some(refusal),
            None => Box::pin(self.check_starts(step)).await,
        };
        self.recorder.record(EventKind::StepStarted { step: step.path.clone() })?;

        let outcome = self.run_calls(step, refusal.as_ref()).await?;
        self.recorder.record(EventKind::StepEnded { step: step.path.clone(), outcome })?;
        Ok(())
    }

    /// With a `refusal`, every call that is not done ends with it.
    async fn run_calls(&self, step: &PlannedStep, refusal: Option<&CallEnd>) -> Result<Outcome, Halt> {
        let limit = step.at_once.map_or(step.calls.len(), |limit| limit as usize).max(1);
        let calls = step.calls.iter().map(|call| self.run_call(step, call, refusal, self.preparations.begin()));
        let ends = futures_util::stream::iter(calls).buffer_unordered(limit).collect::<Vec<_>>().await;
        combine_call_ends(ends)
    }

    /// Skips the call if an earlier process has finished it.
    async fn run_call(
        &self,
        step: &PlannedStep,
        call: &PlannedCall,
        refusal: Option<&CallEnd>,
        preparation: Preparation,
    ) -> Result<Outcome, Halt> {
        if self.recorder.with_state(|state| state.is_call_done(&step.path, call)) {
            return Ok(Outcome::Done);
        }

        let end = match (refusal, CallExecutor::new(self, step, call)) {
            (Some(refusal), _) => refusal.clone(),
            (None, Ok(executor)) => Box::pin(executor.execute(preparation)).await?,
            (None, Err(reason)) => CallEnd::failed(reason, None),
        };
        let outcome = match end {
            CallEnd::Done { .. } => Outcome::Done,
            CallEnd::Failed { .. } => Outcome::Failed,
            CallEnd::InDoubt { .. } => Outcome::InDoubt,
        };

        self.recorder.record(EventKind::CallEnded { step: step.path.clone(), host: call.host.clone(), end })?;
        Ok(outcome)
    }

    pub(super) async fn perform(&self, call: &Call, watch: &dyn ProgressSink) -> Result<Reply, CallError> {
        let reply = self.transport.perform(call, watch).await;
        self.cache.invalidate(call);
        reply
    }

    pub(super) fn deadline(&self, span: Span) -> jiff::Timestamp {
        add_duration(self.transport.timeout_clock(), span.0)
    }

    /// Returns `Some` if this process has lost the lock.
    pub(super) async fn check_lock(&self) -> Option<LockLost> {
        lock::detect_lost_lock(self.plan, &self.attempt, self.transport, &self.locked.hosts).await
    }

    /// Returns the reason if another process has resumed, finished or abandoned this run.
    async fn detect_takeover(&self) -> Option<String> {
        match self.check_lock().await? {
            LockLost::Adopted(reason) | LockLost::Gone(reason) => Some(reason),
            LockLost::OtherRun(_) => None,
        }
    }

    /// Copies new records to the hosts, so that another bastion can resume the run.
    async fn copy_journal(&self) {
        self.send_records(false).await;
    }

    /// Like `copy_journal`, but a host rejects the records unless this process still holds its lock. Returns whether
    /// all hosts are up to date.
    pub(super) async fn copy_journal_before_change(&self) -> bool {
        self.send_records(true).await
    }

    /// Like `copy_journal_before_change`, but only a takeover keeps the revert from being made.
    pub(super) async fn copy_journal_before_revert(&self) -> Result<(), Halt> {
        if self.copy_journal_before_change().await {
            return Ok(());
        }

        match self.detect_takeover().await {
            Some(reason) => Err(Halt::TakenOver(reason)),
            None => Ok(()),
        }
    }

    /// Returns whether all hosts are up to date.
    async fn send_records(&self, requires_marker: bool) -> bool {
        if self.locked.hosts.is_empty() {
            return true;
        }

        let mut unsent = self.unsent_records.lock().await;
        let Some(new) = self.recorder.take_uncopied() else {
            return unsent.is_empty();
        };
        for host in &self.locked.hosts {
            let tail =
                unsent.entry(host.clone()).or_insert(JournalTail { from_seq: new.from_seq, text: String::new() });
            tail.text.push_str(&new.text);
        }

        let summary = Arc::new(self.recorder.with_state(|state| summary::summarize_run(self.plan, state)));
        let copies = unsent.iter().map(|(host, tail)| {
            let op = op::AppendJournal {
                run: self.plan.run.clone(),
                attempt: Some(self.attempt.clone()),
                requires_marker,
                from_seq: tail.from_seq,
                text: tail.text.clone(),
                summary: Arc::clone(&summary),
            };
            lock::call_host(self.transport, host, op.into())
        });
        let replies = join_all(copies).await;

        // A host that has failed keeps its records for the next copy.
        for ((host, tail), reply) in std::mem::take(&mut *unsent).into_iter().zip(replies) {
            if let Err(error) = reply
                && error.fault != Fault::Unsupported
            {
                let text = format!("Failed to copy the journal to {}: {}", error.target, error.message);
                self.recorder.show(EventKind::Message { text });
                unsent.insert(host, tail);
            }
        }
        unsent.is_empty()
    }
}

/// The worst outcome of a step's calls, or their most important reason to halt.
fn combine_call_ends(ends: Vec<Result<Outcome, Halt>>) -> Result<Outcome, Halt> {
    let mut worst = Outcome::Done;
    let mut halt: Option<Halt> = None;
    for end in ends {
        match end {
            Ok(outcome) => worst = worst.max(outcome),
            Err(found) if halt.as_ref().is_some_and(|known| known.priority() >= found.priority()) => {}
            Err(found) => halt = Some(found),
        }
    }

    match halt {
        // A failed call is more important than calls that were not started.
        Some(Halt::Interrupted) if worst != Outcome::Done => Ok(worst),
        Some(halt) => Err(halt),
        None => Ok(worst),
    }
}
