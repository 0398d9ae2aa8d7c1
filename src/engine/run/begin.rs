//! The entry points that start and resume a confirmed run.
//!
//! The futures are boxed: otherwise the whole engine would be compiled again in each crate that awaits one, such as the tests.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;

use crate::engine::event::{EventKind, Operator, Renderer, RunOutcome, journal_schema};
use crate::transport::Transport;

use super::confirmation::Confirmation;
use super::driver::{Driver, RunResult};
use super::interrupt::Interrupt;
use super::journal::{Journal, JournalError, Record};
use super::lock::{self, LockError, LockedHosts};
use super::other_run;
use super::prepare;
use super::reboots;
use super::recorder::Recorder;
use super::state::State;

/// The inputs of a run besides its plan.
pub struct RunContext<'a> {
    pub transport: &'a dyn Transport,
    pub journal: Box<dyn Journal + 'a>,
    pub renderer: Box<dyn Renderer + 'a>,
    pub interrupt: &'a Interrupt,
    pub operator: Operator,
}

/// Where the plan of a process comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PlanOrigin {
    Fresh,
    /// Read from a file, which another operator may also have.
    Saved,
    Resumed,
}

/// Runs a confirmed plan. Refuses before the first change if the cluster has drifted since planning.
pub fn begin_run<'a>(confirmation: &'a Confirmation<'a>, context: RunContext<'a>) -> LocalBoxFuture<'a, RunResult> {
    begin_from(PlanOrigin::Fresh, confirmation, context)
}

/// Like [`begin_run`], for a plan from a file. Also refuses if any machine has already run the plan.
pub fn begin_saved_plan<'a>(
    confirmation: &'a Confirmation<'a>,
    context: RunContext<'a>,
) -> LocalBoxFuture<'a, RunResult> {
    begin_from(PlanOrigin::Saved, confirmation, context)
}

fn begin_from<'a>(
    origin: PlanOrigin,
    confirmation: &'a Confirmation<'a>,
    context: RunContext<'a>,
) -> LocalBoxFuture<'a, RunResult> {
    Box::pin(async move {
        let plan = confirmation.plan();
        let transport = context.transport;
        let own = (&context.operator, context.interrupt);
        let recorder = Recorder::new(plan, transport, State::default(), context.journal, context.renderer);
        let created = EventKind::Created {
            schema: journal_schema(plan).to_owned(),
            plan: Box::new(plan.clone()),
            hash: confirmation.hash().to_owned(),
            operator: context.operator.clone(),
        };
        let opened = recorder.record(created).and_then(|()| recorder.record(to_confirmed_event(confirmation)));
        if let Err(error) = opened {
            return report_journal_error(&error);
        }
        let drifted = prepare::detect_drift(plan, transport).await;
        if !drifted.is_empty() {
            // Another run is the usual cause; its marker names the operator to ask.
            let other = lock::find_other_run(plan, transport).await;
            let mut ending = RunResult::new(RunOutcome::Refused, "the cluster has changed since the plan was made");
            ending = ending.causes(drifted);
            if let Some(other) = other {
                let holder = other_run::explain_lock_error(&other, &recorder).await;
                ending = ending.causes([holder.headline]).causes(holder.causes).hints(holder.hints);
            }
            return record_refusal(&recorder, ending.unchanged());
        }
        lock_and_drive(confirmation, &recorder, own, origin).await
    })
}

/// Continues a run after a crash, a stop, or on another bastion. Its stored plan is used.
pub fn resume_run<'a>(
    confirmation: &'a Confirmation<'a>,
    records: &'a [Record],
    adopted_from: Option<String>,
    context: RunContext<'a>,
) -> LocalBoxFuture<'a, RunResult> {
    Box::pin(async move {
        let plan = confirmation.plan();
        let own = (&context.operator, context.interrupt);
        let state = State::from_events(plan, records.iter().map(|record| &**record));
        let recorder = Recorder::new(plan, context.transport, state, context.journal, context.renderer);
        // It is not known which records reached the hosts before the crash: all are copied again.
        recorder.set_uncopied(records);
        let resumed = EventKind::Resumed { operator: context.operator.clone(), adopted_from };
        let opened = recorder.record(resumed).and_then(|()| recorder.record(to_confirmed_event(confirmation)));
        if let Err(error) = opened {
            return report_journal_error(&error);
        }
        reboots::wait_for_hosts(&recorder, context.interrupt).await;
        lock_and_drive(confirmation, &recorder, own, PlanOrigin::Resumed).await
    })
}

async fn lock_and_drive(
    confirmation: &Confirmation<'_>,
    recorder: &Recorder<'_>,
    (operator, interrupt): (&Operator, &Interrupt),
    origin: PlanOrigin,
) -> RunResult {
    let plan = recorder.plan;
    let transport = recorder.transport;
    let mut locked = LockedHosts::default();
    if plan.locks_hosts() {
        let (mut earlier, began) = recorder.with_state(|state| (state.locked.clone(), state.changes_began));
        locked = match acquire_lock(recorder, operator, origin == PlanOrigin::Resumed, &mut earlier).await {
            Ok(taken) => taken,
            Err((error, mut left)) => {
                if !began {
                    // The run ends here, so the markers of its earlier processes are removed as well.
                    let markers: Vec<lock::MarkerRef> = earlier.into_iter().map(|host| (host, None)).collect();
                    left.extend(lock::clear_markers(&plan.run, transport, &markers).await);
                    left.sort_unstable();
                    left.dedup();
                }
                let ending = other_run::explain_lock_error(&error, recorder).await.unchanged();
                return record_refusal(recorder, lock::report_remaining_markers(ending, plan, &left, began));
            }
        };
        locked.add_earlier_markers(&earlier);
        if origin == PlanOrigin::Saved {
            // Check again under the lock. The hosts would mistake the results of an earlier run for results of this
            // one.
            let hosts: Vec<&str> = locked.hosts.iter().map(String::as_str).collect();
            if let Some(run) = other_run::EarlierRun::find_on_hosts(&plan.run, &hosts, transport).await {
                let left =
                    lock::clear_markers(&plan.run, transport, &locked.markers_to_clear(&operator.attempt())).await;
                let ending = RunResult::new(RunOutcome::Refused, run.text).unchanged().hints([run.hint]);
                return record_refusal(recorder, lock::report_remaining_markers(ending, plan, &left, began));
            }
        }
        let event = EventKind::Locked { hosts: locked.hosts.clone(), unreachable: locked.unreachable.clone() };
        if let Err(error) = recorder.record(event) {
            let left = lock::clear_markers(&plan.run, transport, &locked.markers_to_clear(&operator.attempt())).await;
            return lock::report_remaining_markers(report_journal_error(&error), plan, &left, began);
        }
    }
    Driver::new(confirmation, recorder, (operator, interrupt), locked).run().await
}

/// Locks the hosts, and removes the stale markers of runs that hold nothing according to their local journal. Such a
/// marker remains if its host was unreachable when the run ended.
///
/// `earlier` lists the hosts that may have a marker of this run. A failed try can add to it.
async fn acquire_lock(
    recorder: &Recorder<'_>,
    operator: &Operator,
    resumed: bool,
    earlier: &mut BTreeSet<String>,
) -> Result<LockedHosts, (LockError, Vec<String>)> {
    let plan = recorder.plan;
    let transport = recorder.transport;
    let mut freed = BTreeSet::new();
    loop {
        let taken = lock::lock_hosts(plan, operator, resumed, transport).await;
        let Err((LockError::HeldByOtherRun { host, marker }, left)) = &taken else {
            return taken;
        };
        // Remove only this exact marker, because a concurrent resume writes a new one.
        let stale_markers = [(host.clone(), Some(marker.attempt()))];
        let is_free = marker.run != plan.run
            && freed.insert(host.clone())
            && other_run::find_lock_holder((host, marker), recorder).await.is_known_stale()
            && lock::clear_markers(&marker.run, transport, &stale_markers).await.is_empty();
        if !is_free {
            return taken;
        }
        let text = format!("Removed a stale lock of run {} from {host}.", marker.run);
        recorder.show(EventKind::Message { text });
        earlier.extend(left.iter().cloned());
    }
}

/// Continues a run from its records as if the process had never stopped. Only for simulations, which branch one run
/// many times.
pub fn continue_in_process<'a>(
    confirmation: &'a Confirmation<'a>,
    records: &'a [Record],
    context: RunContext<'a>,
) -> LocalBoxFuture<'a, RunResult> {
    Box::pin(async move {
        let plan = confirmation.plan();
        let state = State::from_events(plan, records.iter().map(|record| &**record));
        let locked = records.iter().rev().find_map(|record| match &record.kind {
            EventKind::Locked { hosts, unreachable } => {
                let mut locked =
                    LockedHosts { hosts: hosts.clone(), unreachable: unreachable.clone(), maybe_marked: Vec::new() };
                locked.add_earlier_markers(&state.locked);
                Some(locked)
            }
            _ => None,
        });
        let recorder = Recorder::new(plan, context.transport, state, context.journal, context.renderer);
        let copied = |record: &Record| matches!(record.kind, EventKind::CallStarted { .. } | EventKind::Locked { .. });
        let from = records.iter().rposition(copied).map_or(0, |index| index + 1);
        recorder.set_uncopied(&records[from..]);
        let locked = locked.unwrap_or_default();
        let own = (&context.operator, context.interrupt);
        Driver::new(confirmation, &recorder, own, locked).continue_in_process().await
    })
}

fn to_confirmed_event(confirmation: &Confirmation<'_>) -> EventKind {
    EventKind::Confirmed { hash: confirmation.hash().to_owned(), how: confirmation.how().to_owned(), from: 0 }
}

fn record_refusal(recorder: &Recorder<'_>, ending: RunResult) -> RunResult {
    let began = recorder.with_state(|state| state.changes_began);
    let outcome = if began { RunOutcome::Stopped } else { RunOutcome::Refused };
    let ending = RunResult { outcome, ..ending };
    recorder.record_end(&ending);
    ending
}

fn report_journal_error(error: &JournalError) -> RunResult {
    RunResult::new(RunOutcome::Refused, error.to_string()).unchanged()
}
