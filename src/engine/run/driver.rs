//! The main loop of a run, which executes and records one step after another.

mod cache;
mod gate;
mod halt;
mod recheck;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt;

use crate::base::duration::Span;
use crate::engine::event::{CallEnd, EventKind, Operator, Outcome, RunOutcome};
use crate::engine::plan::promises::Promises;
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::op::host::RunAttempt;
use crate::op::{self, Call, CallError, Fault, ProgressSink, Reply};
use crate::transport::Transport;

pub use self::halt::{Halt, RunResult};
pub use self::recheck::find_undone_service_calls;
use super::confirmation::Confirmation;
use super::executor::{CallExecutor, add_duration};
use super::interrupt::Interrupt;
use super::lock::{self, LockLost, LockedHosts};
use super::next::{Next, choose_next};
use super::recorder::Recorder;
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
    pub(super) locked: LockedHosts,
    pub(super) promises: Promises,
    pub(super) outage: OutageTracker,
    pub(super) failed_hosts: FailedHosts,
    /// The first sequence number and the lines that each host's journal copy still lacks. The mutex is held while
    /// sending, so that records arrive in order.
    unsent_records: tokio::sync::Mutex<BTreeMap<String, (u64, String)>>,
    cache: cache::QueryCache,
}

impl<'a, 'r> Driver<'a, 'r> {
    pub fn new(
        confirmation: &Confirmation<'a>,
        recorder: &'a Recorder<'r>,
        (operator, interrupt): (&Operator, &'a Interrupt),
        locked: LockedHosts,
    ) -> Self {
        Self {
            plan: confirmation.plan(),
            transport: recorder.transport,
            recorder,
            interrupt,
            attempt: operator.attempt(),
            operator: operator.clone(),
            acknowledged: confirmation.acknowledged().map(str::to_owned),
            locked,
            promises: Promises::from_plan(confirmation.plan()),
            outage: OutageTracker::default(),
            failed_hosts: FailedHosts::default(),
            unsent_records: tokio::sync::Mutex::default(),
            cache: cache::QueryCache::default(),
        }
    }

    /// Runs the remaining steps.
    pub async fn run(&self) -> RunResult {
        // Copy the journal before the first change, so that another bastion can resume the run.
        self.copy_journal(false).await;
        let end = self.run_interruptible(async {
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

    async fn finish(&self, end: Result<RunOutcome, Halt>) -> RunResult {
        // The run may look finished because another process has continued it meanwhile.
        let lost = match &end {
            Ok(_) => self.check_lock().await,
            Err(_) => None,
        };
        let end = match &lost {
            Some(LockLost::Adopted(reason)) => Err(Halt::TakenOver(reason.clone())),
            _ => end,
        };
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
            let _resume_would_stop_again =
                self.recorder.record(EventKind::Abandoned { operator: self.operator.clone() });
        }
        // After a takeover, the journal copies on the hosts belong to the other process.
        if !is_taken_over && !matches!(lost, Some(LockLost::Gone(_))) {
            self.copy_journal(false).await;
        }
        ending
    }

    /// Unlocks the hosts if the failed run holds nothing, so that it does not block a repair. `resume` locks them
    /// again. Otherwise keeps the lock and explains why.
    async fn unlock_unless_unfinished(&self, ending: RunResult) -> RunResult {
        let unfinished = self.recorder.with_state(|state| left_behind::list_blockers(self.plan, state));
        if unfinished.is_empty() && ending.outcome != RunOutcome::InDoubt {
            return self.unlock(ending, false).await;
        }
        if self.locked.hosts.is_empty() {
            return ending;
        }
        // A pause already lists its holds, and an in-doubt result its calls and any unrecorded cleanup.
        let held = unfinished.into_iter().filter(|_| ending.outcome != RunOutcome::InDoubt && !ending.is_paused);
        let held: Vec<String> = held.collect();
        let ending = ending.causes(held).causes(["The hosts stay locked until this run is resumed or abandoned."]);
        ending.with_abandon_hint(&self.plan.run)
    }

    /// Removes the markers. This happens before the end is recorded, so that a finished run never blocks the next one.
    /// After a takeover, only markers that certainly belong to this process are removed.
    async fn unlock(&self, ending: RunResult, is_taken_over: bool) -> RunResult {
        let mut markers = self.locked.markers_to_clear(&self.attempt);
        markers.retain(|(_, attempt)| attempt.is_some() || !is_taken_over);
        let left = lock::clear_markers(&self.plan.run, self.transport, &markers).await;
        if left.is_empty() {
            return ending;
        }
        let began = self.recorder.with_state(|state| state.changes_began);
        let ending = lock::report_remaining_markers(ending, self.plan, &left, began);
        let outcome = match ending.outcome {
            RunOutcome::Done => RunOutcome::DoneUncleanly,
            other => other,
        };
        RunResult { outcome, ..ending }
    }

    async fn run_steps(&self) -> Result<RunOutcome, Halt> {
        loop {
            if self.interrupt.is_stop_requested() && !self.recorder.with_state(|state| state.stopping) {
                self.recorder.record(EventKind::Interrupted { how: "after the current step".to_owned() })?;
            }
            let next = self.recorder.with_state(|state| choose_next(self.plan, state));
            let end = match (self.recorder.with_state(|state| self.due_checkpoint(state, next)), next) {
                (Some(checkpoint), _) => Box::pin(self.verify(checkpoint)).await,
                (None, Next::Step(index)) => {
                    self.record_cold_start(index).await?;
                    self.with_quorum_watch(index, self.run_step(&self.plan.steps[index])).await
                }
                (None, Next::End(outcome)) => return Ok(outcome),
            };
            match end {
                Err(Halt::Interrupted) => {}
                other => other?,
            }
        }
    }

    async fn run_step(&self, step: &PlannedStep) -> Result<(), Halt> {
        let refusal = Box::pin(self.check_loss(step)).await?;
        self.recorder.record(EventKind::StepStarted { step: step.path.clone() })?;
        let limit = step.at_once.map_or(step.calls.len(), |limit| limit as usize).max(1);
        let ends: Vec<Result<Outcome, Halt>> =
            futures_util::stream::iter(step.calls.iter().map(|call| self.run_call(step, call, refusal.as_ref())))
                .buffer_unordered(limit)
                .collect()
                .await;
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
            Some(Halt::Interrupted) if worst != Outcome::Done => {}
            Some(halt) => return Err(halt),
            None => {}
        }
        self.recorder.record(EventKind::StepEnded { step: step.path.clone(), outcome: worst })?;
        Ok(())
    }

    /// Skips the call if an earlier process has finished it.
    async fn run_call(
        &self,
        step: &PlannedStep,
        call: &PlannedCall,
        refusal: Option<&CallEnd>,
    ) -> Result<Outcome, Halt> {
        let host = call.host.clone();
        let known = self.recorder.with_state(|state| state.call(&step.path, host.as_deref())?.end.clone());
        let end = match known {
            Some(end @ CallEnd::Done { .. }) => end,
            _ => {
                let end = match (refusal, CallExecutor::new(self, step, call)) {
                    (Some(refusal), _) => refusal.clone(),
                    (None, Ok(executor)) => Box::pin(executor.execute()).await?,
                    (None, Err(reason)) => CallEnd::failed(reason, None),
                };
                self.recorder.record(EventKind::CallEnded { step: step.path.clone(), host, end: end.clone() })?;
                end
            }
        };
        Ok(match end {
            CallEnd::Done { .. } => Outcome::Done,
            CallEnd::Failed { .. } => Outcome::Failed,
            CallEnd::InDoubt { .. } => Outcome::InDoubt,
        })
    }

    pub(super) async fn perform(&self, call: &Call, watch: &dyn ProgressSink) -> Result<Reply, CallError> {
        let reply = self.transport.perform(call, watch).await;
        self.cache.invalidate(call);
        reply
    }

    pub(super) fn deadline(&self, span: Span) -> jiff::Timestamp {
        add_duration(self.transport.now(), span.0)
    }

    /// Returns `Some` if this process has lost the lock.
    pub(super) async fn check_lock(&self) -> Option<LockLost> {
        lock::detect_lost_lock(self.plan, &self.attempt, self.transport, &self.locked.hosts).await
    }

    /// Copies new records to the hosts, so that another bastion can resume the run. Returns whether all hosts are up to
    /// date. With `before_change`, a host rejects the records unless this process still holds its lock.
    pub(super) async fn copy_journal(&self, before_change: bool) -> bool {
        if self.locked.hosts.is_empty() {
            return true;
        }
        let mut missing = self.unsent_records.lock().await;
        let Some((from_seq, text)) = self.recorder.take_uncopied() else {
            return missing.is_empty();
        };
        for host in &self.locked.hosts {
            let part = missing.entry(host.clone()).or_insert_with(|| (from_seq, String::new()));
            part.1.push_str(&text);
        }
        let summary = Arc::new(self.recorder.with_state(|state| summary::summarize_run(self.plan, state)));
        let copies = missing.iter().map(|(host, (from_seq, text))| {
            let op = op::AppendJournal {
                run: self.plan.run.clone(),
                attempt: Some(self.attempt.clone()),
                requires_marker: before_change,
                from_seq: *from_seq,
                text: text.clone(),
                summary: Arc::clone(&summary),
            };
            lock::call_host(self.transport, host, op.into())
        });
        let mut ends = futures_util::future::join_all(copies).await.into_iter();
        missing.retain(|_, _| match ends.next() {
            Some(Err(error)) if error.fault != Fault::Unsupported => {
                let text = format!("Failed to copy the journal to {}: {}", error.target, error.message);
                self.recorder.show(EventKind::Message { text });
                true
            }
            _ => false,
        });
        missing.is_empty()
    }
}
