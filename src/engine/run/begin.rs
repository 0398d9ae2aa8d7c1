//! The entry points that start and resume a confirmed run.
//!
//! The futures are boxed: otherwise the whole engine would be compiled again in each crate that awaits one, such as the tests.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;

use crate::engine::event::{EventKind, Operator, Renderer, RunOutcome, journal_schema};
use crate::op::host::Marker;
use crate::transport::Transport;

use super::confirmation::Confirmation;
use super::driver::{Driver, RunResult};
use super::interrupt::Interrupt;
use super::journal::{Journal, JournalError, Record};
use super::lock::{self, LockError, LockFailure, LockedHosts};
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
        let recorder = Recorder::new(plan, transport, State::default(), context.journal, context.renderer);

        let created = EventKind::Created {
            schema: journal_schema(plan).to_owned(),
            plan: Box::new(plan.clone()),
            hash: confirmation.hash().to_owned(),
            operator: context.operator.clone(),
        };
        if let Err(error) = record_opening(&recorder, created, confirmation) {
            return report_journal_error(&error);
        }

        let drift = prepare::detect_drift(plan, transport).await;
        if !drift.is_empty() {
            return refuse_drifted_plan(&recorder, drift).await;
        }

        lock_and_drive(confirmation, &recorder, &context.operator, context.interrupt, origin).await
    })
}

async fn refuse_drifted_plan(recorder: &Recorder<'_>, drift: Vec<String>) -> RunResult {
    let mut ending =
        RunResult::new(RunOutcome::Refused, "the cluster has changed since the plan was made").causes(drift);

    // Another run is the usual cause; its marker names the operator to ask.
    if let Some(other) = lock::find_other_run(recorder.plan, recorder.transport).await {
        let holder = other_run::explain_lock_error(&other, recorder).await;
        ending = ending.causes([holder.headline]).causes(holder.causes).hint(holder.hint);
    }

    record_refusal(recorder, ending.unchanged())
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
        let state = State::from_events(plan, records.iter().map(|record| &**record));
        let recorder = Recorder::new(plan, context.transport, state, context.journal, context.renderer);
        // It is not known which records reached the hosts before the crash: all are copied again.
        recorder.set_uncopied(records);

        let resumed = EventKind::Resumed { operator: context.operator.clone(), adopted_from };
        if let Err(error) = record_opening(&recorder, resumed, confirmation) {
            return report_journal_error(&error);
        }

        reboots::wait_for_hosts(&recorder, context.interrupt).await;
        lock_and_drive(confirmation, &recorder, &context.operator, context.interrupt, PlanOrigin::Resumed).await
    })
}

async fn lock_and_drive(
    confirmation: &Confirmation<'_>,
    recorder: &Recorder<'_>,
    operator: &Operator,
    interrupt: &Interrupt,
    origin: PlanOrigin,
) -> RunResult {
    let locked = match lock_cluster(recorder, operator, origin).await {
        Ok(locked) => locked,
        Err(ending) => return ending,
    };
    let mut driver = Driver::new(confirmation, recorder, operator, interrupt, locked);
    driver.is_plan_stored = origin != PlanOrigin::Fresh;
    driver.run().await
}

/// Locks the hosts if the plan needs that, and records the lock. The error is the result of the refused run.
async fn lock_cluster(
    recorder: &Recorder<'_>,
    operator: &Operator,
    origin: PlanOrigin,
) -> Result<LockedHosts, RunResult> {
    let plan = recorder.plan;
    let transport = recorder.transport;
    if !plan.locks_hosts() {
        return Ok(LockedHosts::default());
    }

    let began = recorder.with_state(|state| state.changes_began);
    let mut earlier = recorder.with_state(|state| state.locked.clone());
    let mut locked = match acquire_lock(recorder, operator, origin == PlanOrigin::Resumed, &mut earlier).await {
        Ok(locked) => locked,
        Err(failure) => return Err(refuse_without_lock(recorder, failure, earlier).await),
    };
    locked.add_earlier_markers(&earlier);
    let own_markers = locked.markers_to_clear(&operator.attempt());

    // Check again under the lock. The hosts would mistake the results of an earlier run for results of this one.
    if origin == PlanOrigin::Saved {
        let hosts: Vec<&str> = locked.hosts.iter().map(String::as_str).collect();
        if let Some(run) = other_run::EarlierRun::find_on_hosts(&plan.run, &hosts, transport).await {
            let still_locked = lock::clear_markers(&plan.run, transport, &own_markers).await;
            let ending = RunResult::new(RunOutcome::Refused, run.text).unchanged().hint(run.hint);
            return Err(record_refusal(recorder, lock::report_remaining_markers(ending, plan, &still_locked, began)));
        }
    }

    let event = EventKind::Locked { hosts: locked.hosts.clone(), unreachable: locked.unreachable.clone() };
    if let Err(error) = recorder.record(event) {
        let still_locked = lock::clear_markers(&plan.run, transport, &own_markers).await;
        return Err(lock::report_remaining_markers(report_journal_error(&error), plan, &still_locked, began));
    }
    Ok(locked)
}

/// Ends a process that could not lock the hosts. `earlier` lists the hosts that may have a marker of this run.
async fn refuse_without_lock(recorder: &Recorder<'_>, failure: LockFailure, earlier: BTreeSet<String>) -> RunResult {
    let plan = recorder.plan;
    let began = recorder.with_state(|state| state.changes_began);
    let LockFailure { error, mut still_locked } = failure;

    // A run that has changed nothing ends here, so the markers of its earlier processes are removed as well.
    if !began {
        let markers: Vec<lock::MarkerRef> =
            earlier.into_iter().map(|host| lock::MarkerRef { host, attempt: None }).collect();
        still_locked.extend(lock::clear_markers(&plan.run, recorder.transport, &markers).await);
        still_locked.sort_unstable();
        still_locked.dedup();
    }

    let ending = other_run::explain_lock_error(&error, recorder).await.unchanged();
    record_refusal(recorder, lock::report_remaining_markers(ending, plan, &still_locked, began))
}

/// Locks the hosts, and removes the stale markers of runs that hold nothing according to their local journal. Such a
/// marker remains if its host was unreachable when the run ended.
///
/// `earlier` lists the hosts that may have a marker of this run. A failed try can add to it.
#[expect(clippy::result_large_err, reason = "a run takes its lock once")]
async fn acquire_lock(
    recorder: &Recorder<'_>,
    operator: &Operator,
    resumed: bool,
    earlier: &mut BTreeSet<String>,
) -> Result<LockedHosts, LockFailure> {
    let mut tried_hosts = BTreeSet::new();
    loop {
        let failure = match lock::lock_hosts(recorder.plan, operator, resumed, recorder.transport).await {
            Ok(locked) => return Ok(locked),
            Err(failure) => failure,
        };
        let LockError::HeldByOtherRun { host, marker } = &failure.error else {
            return Err(failure);
        };

        // Each host is freed only once, so that the loop ends.
        let is_first_try = tried_hosts.insert(host.clone());
        if !is_first_try || !remove_marker_if_stale(recorder, host, marker).await {
            return Err(failure);
        }

        let text = format!("Removed a stale lock of run {} from {host}.", marker.run);
        recorder.show(EventKind::Message { text });
        earlier.extend(failure.still_locked);
    }
}

/// Returns whether the marker was removed.
async fn remove_marker_if_stale(recorder: &Recorder<'_>, host: &str, marker: &Marker) -> bool {
    // Someone else is running the same plan.
    if marker.run == recorder.plan.run {
        return false;
    }
    if !other_run::find_lock_holder(host, marker, recorder).await.is_known_stale() {
        return false;
    }

    // Remove only this exact marker, because a concurrent resume writes a new one.
    let stale = [lock::MarkerRef::of_attempt(host, marker.attempt())];
    lock::clear_markers(&marker.run, recorder.transport, &stale).await.is_empty()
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
        let locked = find_last_lock(records, &state).unwrap_or_default();
        let recorder = Recorder::new(plan, context.transport, state, context.journal, context.renderer);

        let last_copied = records
            .iter()
            .rposition(|record| matches!(record.kind, EventKind::CallStarted { .. } | EventKind::Locked { .. }));
        let first_uncopied = last_copied.map_or(0, |index| index + 1);
        recorder.set_uncopied(&records[first_uncopied..]);

        Driver::new(confirmation, &recorder, &context.operator, context.interrupt, locked).continue_in_process().await
    })
}

fn find_last_lock(records: &[Record], state: &State) -> Option<LockedHosts> {
    for record in records.iter().rev() {
        if let EventKind::Locked { hosts, unreachable } = &record.kind {
            let mut locked =
                LockedHosts { hosts: hosts.clone(), unreachable: unreachable.clone(), maybe_marked: Vec::new() };
            locked.add_earlier_markers(&state.locked);
            return Some(locked);
        }
    }
    None
}

/// Records the first event of a process, followed by its confirmation.
fn record_opening(
    recorder: &Recorder<'_>,
    first: EventKind,
    confirmation: &Confirmation<'_>,
) -> Result<(), JournalError> {
    recorder.record(first)?;
    recorder.record(EventKind::Confirmed {
        hash: confirmation.hash().to_owned(),
        how: confirmation.how().to_owned(),
        from: 0,
    })
}

fn record_refusal(recorder: &Recorder<'_>, ending: RunResult) -> RunResult {
    let began = recorder.with_state(|state| state.changes_began);
    let outcome = if began { RunOutcome::Stopped } else { RunOutcome::Refused };
    let ending = RunResult { outcome, ..ending };
    recorder.record_end(&ending);
    ending
}

fn report_journal_error(error: &JournalError) -> RunResult {
    RunResult::from_journal_error(RunOutcome::Refused, error).unchanged()
}
