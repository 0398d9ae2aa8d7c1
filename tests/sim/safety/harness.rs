//! Runs plans in the simulated world, and interrupts, kills and resumes them.

pub mod concurrent;
mod kill_points;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use crate::world::World;
use etcdops::base::id::RunId;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::model::ModelMember;
use etcdops::cluster::observed::LastKnownState;
use etcdops::engine::event::{CallEnd, Event, EventKind, Operator, Renderer, RunOutcome};
use etcdops::engine::plan::request::{Refusal, Request};
use etcdops::engine::plan::types::{Plan, PlannedCall};
use etcdops::engine::registry;
use etcdops::engine::run::begin::{RunContext, begin_run, continue_in_process, resume_run};
use etcdops::engine::run::confirmation::{Confirmation, OperatorAnswer, Prompter, Question, confirm_plan};
use etcdops::engine::run::driver::RunResult;
use etcdops::engine::run::interrupt::Interrupt;
use etcdops::engine::run::journal::{self, Journal, JournalError};
use etcdops::engine::run::prepare::prepare_plan;
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::types::Runbook;
use etcdops::transport::Transport;
use serde_json::Value;

pub use concurrent::{OPERATORS, run_concurrently};
pub use kill_points::KillPoints;

/// Finds a runbook by name, for includes.
pub type Includes<'a> = &'a dyn Fn(&str) -> Result<Runbook, String>;

/// Accepts this many prompts, and declines the rest.
struct DecliningPrompter(AtomicUsize);

impl Prompter for DecliningPrompter {
    fn ask<'a>(&'a self, _: &'a Question) -> Pin<Box<dyn Future<Output = OperatorAnswer> + Send + 'a>> {
        let accepts = self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
        Box::pin(async move { if accepts { OperatorAnswer::Yes } else { OperatorAnswer::No } })
    }
}

struct NullRenderer;

impl Renderer for NullRenderer {
    fn show(&mut self, _event: &Event) {}
}

/// The journal of one run, shared by all its attempts.
#[derive(Clone, Default)]
pub struct MemoryJournal {
    events: Arc<Mutex<Vec<journal::Record>>>,
}

/// The state of an undisturbed run just before it appends a record.
pub struct Checkpoint {
    pub world: World,
    /// The number of changes so far.
    pub changes: usize,
    /// A step is about to start, so the run can continue from here without a resume.
    between_steps: bool,
}

/// Observes an undisturbed run. It compares the plan's model with the world at the first call of each step, and saves a
/// checkpoint at each record.
struct Observer<'a> {
    world: &'a World,
    plan: &'a Plan,
    observed: &'a Mutex<Observed>,
}

#[derive(Default)]
struct Observed {
    mismatches: Vec<String>,
    checkpoints: Vec<Checkpoint>,
}

/// How one attempt is interrupted.
#[derive(Clone, Copy)]
pub enum Interruption<'a> {
    /// No interruption, apart from the faults that are injected into the world.
    None,
    /// The index of a record, and how often Ctrl-C is pressed when that record is appended.
    CtrlC(usize, u8),
    /// SIGKILL just before the first record at which no earlier attempt was killed.
    KillAtNewRecord(&'a KillPoints),
}

/// The journal writer of one attempt.
struct JournalSink<'a> {
    journal: MemoryJournal,
    interruption: Interruption<'a>,
    interrupt: &'a Interrupt,
    observer: Option<Observer<'a>>,
}

/// More records than any run needs.
const MAX_RECORDS: usize = 4000;

impl MemoryJournal {
    /// An independent copy of the first `count` records.
    pub fn prefix(&self, count: usize) -> Self {
        let events = self.events()[..count].to_vec();
        Self { events: Arc::new(Mutex::new(events)) }
    }

    /// Parses a host's copy of the journal.
    pub fn parse(copy: &[u8]) -> Self {
        let events = journal::parse(std::path::Path::new("copy"), copy).unwrap();
        let records = events.into_iter().map(|event| journal::Record::from_event(event).unwrap());
        Self { events: Arc::new(Mutex::new(records.collect())) }
    }

    pub fn events(&self) -> MutexGuard<'_, Vec<journal::Record>> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last lines of [`Self::text`].
    fn tail(&self) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// One line for each record, without the plan.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for event in self.events().iter() {
            let kind = match &event.kind {
                EventKind::Created { hash, .. } => format!("Created {hash}"),
                kind => format!("{kind:?}"),
            };
            let _ = writeln!(text, "{:>4} {} {kind}", event.seq, event.at);
        }
        text
    }
}

impl Journal for JournalSink<'_> {
    fn append(&mut self, record: &journal::Record) -> Result<(), JournalError> {
        let position = self.journal.events().len();
        if let Interruption::CtrlC(number, times) = self.interruption
            && position == number
        {
            for _ in 0..times {
                self.interrupt.press();
            }
        }

        if let Interruption::KillAtNewRecord(kill_points) = self.interruption
            && kill_points.kill_if_new(&record.kind)
        {
            return Ok(());
        }

        if let Some(observer) = &self.observer {
            observer.observe(&self.journal, record);
        }

        assert!(position < MAX_RECORDS, "the run does not terminate:\n{}", self.journal.tail());
        self.journal.events().push(record.clone());
        Ok(())
    }
}

impl Observer<'_> {
    fn observe(&self, journal: &MemoryJournal, event: &Event) {
        let mut observed = self.observed.lock().unwrap_or_else(PoisonError::into_inner);
        if let EventKind::CallStarted { step, .. } = &event.kind
            && !journal.has_started_call(step)
        {
            observed.mismatches.extend(find_model_mismatches(self.world, self.plan, step));
        }

        observed.checkpoints.push(Checkpoint {
            world: self.world.fork(),
            changes: self.world.change_count(),
            between_steps: matches!(event.kind, EventKind::StepStarted { .. }),
        });
    }
}

impl MemoryJournal {
    /// The number of records up to the end of the first change. After that, the run must be resumed instead of retried.
    pub fn len_after_first_change(&self) -> Option<usize> {
        let changed = |event: &journal::Record| {
            let done = |end: &CallEnd| matches!(end, CallEnd::Done { already: false, .. });
            matches!(&event.kind, EventKind::CallEnded { end, .. } if done(end))
        };
        self.events().iter().position(changed).map(|index| index + 1)
    }

    fn has_started_call(&self, wanted: &str) -> bool {
        let started =
            |event: &journal::Record| matches!(&event.kind, EventKind::CallStarted { step, .. } if step == wanted);
        self.events().iter().any(started)
    }
}

/// Compares the members that the plan expects before a step with those in the world.
fn find_model_mismatches(world: &World, plan: &Plan, path: &str) -> Vec<String> {
    // No guard waits for the model before such an action, so the plan claims nothing about the members there.
    let is_unguarded =
        |call: &PlannedCall| registry::build_action(&call.action).is_ok_and(|it| it.ignores_cluster_state());
    let step = plan.steps.iter().find(|step| step.path == path && !step.calls.iter().any(is_unguarded));
    let Some(model) = step.and_then(|step| step.model_before.as_ref()) else {
        return Vec::new();
    };

    if model.members.is_empty() {
        // No member responded during planning, so the plan claims nothing.
        return Vec::new();
    }

    let actual = world.model();
    // No member is running. The disks may hold several clusters, so it is unknown which one starts next.
    if actual.cluster_id.is_none() {
        return Vec::new();
    }

    let runs = |planned: &ModelMember| {
        let host = planned.host.as_ref();
        host.is_some_and(|host| world.member_id(host).is_some())
    };

    let mut found = Vec::new();
    if actual.members.len() != model.members.len() {
        found.push(format!("{path}: the plan expects {} members, found {}", model.members.len(), actual.members.len()));
    }

    for planned in &model.members {
        let real = actual.members.iter().find(|real| match planned.id {
            Some(id) => real.id == Some(id),
            None => real.peer_urls == planned.peer_urls,
        });
        match real {
            None => found.push(format!("{path}: {} {:?} is not a member", planned.name, planned.peer_urls)),
            Some(real) if real.learner != planned.learner => {
                found.push(format!("{path}: {} has learner={}, unlike in the plan", planned.name, real.learner));
            }
            // Without quorum no member is healthy, so `up` only means that its process runs.
            Some(_) if planned.up && !model.has_quorum() && runs(planned) => {}
            Some(real) if real.up != planned.up => {
                found.push(format!("{path}: {:?} has up={}, unlike in the plan", planned.peer_urls, real.up));
            }
            Some(_) => {}
        }
    }

    found
}

/// A runbook with its parameters and inventory.
pub struct Job<'a> {
    pub name: &'a str,
    pub runbook: &'a Runbook,
    pub includes: Includes<'a>,
    pub cluster: &'a ClusterConfig,
    pub parameters: &'a BTreeMap<String, Value>,
    /// Hosts that the operator declares dead.
    pub dead: &'a [String],
}

impl Job<'_> {
    /// Plans against the current state of the world. `attempt` makes the run ID unique.
    pub fn plan(&self, world: &World, attempt: u64) -> Result<Plan, Vec<Refusal>> {
        self.plan_run(world, &self.run_id(world, attempt))
    }

    pub fn run_id(&self, world: &World, attempt: u64) -> RunId {
        // The plan names the backups that have expired at the time in the run's ID.
        let has_retention = self.cluster.backups.keep != etcdops::cluster::host::Keep::default();
        let planned = if has_retention { world.now() } else { jiff::Timestamp::UNIX_EPOCH };
        RunId::from_parts(planned, attempt)
    }

    /// Like [`Self::plan`], with a given run ID.
    pub fn plan_run(&self, world: &World, run: &RunId) -> Result<Plan, Vec<Refusal>> {
        self.plan_through(world, world, run)
    }

    /// Like [`Self::plan_run`], with a transport that wraps the world.
    pub fn plan_through(&self, world: &World, transport: &dyn Transport, run: &RunId) -> Result<Plan, Vec<Refusal>> {
        let request = Request {
            name: self.name,
            runbook: self.runbook,
            includes: &self.includes,
            cluster: self.cluster,
            parameters: self.parameters,
            run,
            dead: self.dead,
            remembered: &LastKnownState::default(),
            is_urgent: false,
            accept: &[],
        };
        let prepared = world.drive(prepare_plan(&request, transport)).expect("planning is not killed");
        prepared.map(|plan| *plan)
    }
}

/// The options of one attempt.
struct RunAttempt<'a> {
    /// Continue between two steps as the process that wrote the journal. Otherwise a new process starts the run, or
    /// resumes it if the journal has records.
    is_same_process: bool,
    observer: Option<Observer<'a>>,
    /// Replaces the world as the transport.
    transport: Option<&'a dyn Transport>,
}

const NEW_PROCESS: RunAttempt<'_> = RunAttempt { is_same_process: false, observer: None, transport: None };

/// Confirms the plan as `--yes` does. The confirmation is valid for all attempts.
pub fn auto_confirm(plan: &Plan) -> Confirmation<'_> {
    let state = State::default();
    let prompter = DecliningPrompter(AtomicUsize::new(0));
    let mut confirmation_future = pin!(confirm_plan(plan, &state, &prompter, true));
    match confirmation_future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(Ok(confirmation)) => confirmation,
        other => panic!("--yes must not prompt: {other:?}"),
    }
}

/// Runs the plan in a new process, or resumes it if the journal has records. Returns `None` if the process is killed.
pub fn run_or_resume(
    world: &World,
    confirmation: &Confirmation<'_>,
    journal: &MemoryJournal,
    interruption: Interruption<'_>,
) -> Option<RunResult> {
    run_attempt(world, confirmation, journal, interruption, NEW_PROCESS)
}

/// Runs the plan from its beginning, with a transport that wraps the world.
pub fn run_with_transport(
    world: &World,
    transport: &dyn Transport,
    plan: &Plan,
    journal: &MemoryJournal,
) -> Option<RunResult> {
    run_attempt(
        world,
        &auto_confirm(plan),
        journal,
        Interruption::None,
        RunAttempt { transport: Some(transport), ..NEW_PROCESS },
    )
}

/// Runs the whole plan undisturbed. Returns the result, the mismatches between the plan's models and the world, and one
/// checkpoint for each record.
pub fn run_observed(
    world: &World,
    confirmation: &Confirmation<'_>,
    journal: &MemoryJournal,
) -> (Option<RunResult>, Vec<String>, Vec<Checkpoint>) {
    let collected = Mutex::default();
    let observer = Observer { world, plan: confirmation.plan(), observed: &collected };
    let attempt = RunAttempt { observer: Some(observer), ..NEW_PROCESS };
    let result = run_attempt(world, confirmation, journal, Interruption::None, attempt);
    let collected = collected.into_inner().unwrap_or_else(PoisonError::into_inner);
    (result, collected.mismatches, collected.checkpoints)
}

/// Returns the world and the journal at the last checkpoint between two steps that is early enough, or else the initial
/// state. Cases that differ only later thus need not repeat the steps before it.
pub fn restore_checkpoint(
    checkpoints: &[Checkpoint],
    initial_world: &World,
    journal: &MemoryJournal,
    is_early_enough: impl Fn(usize, &Checkpoint) -> bool,
) -> (World, MemoryJournal) {
    let is_candidate =
        |(number, checkpoint): &(usize, &Checkpoint)| checkpoint.between_steps && is_early_enough(*number, checkpoint);
    match checkpoints.iter().enumerate().filter(is_candidate).last() {
        Some((number, checkpoint)) => (checkpoint.world.fork(), journal.prefix(number)),
        None => (initial_world.fork(), MemoryJournal::default()),
    }
}

/// Continues from [`restore_checkpoint`] in the same process, without a resume.
pub fn continue_run(
    world: &World,
    confirmation: &Confirmation<'_>,
    journal: &MemoryJournal,
    interruption: Interruption<'_>,
) -> Option<RunResult> {
    run_attempt(world, confirmation, journal, interruption, RunAttempt { is_same_process: true, ..NEW_PROCESS })
}

fn run_attempt(
    world: &World,
    confirmation: &Confirmation<'_>,
    journal: &MemoryJournal,
    interruption: Interruption<'_>,
    attempt: RunAttempt<'_>,
) -> Option<RunResult> {
    let records = journal.events().clone();
    // Each attempt has its own process ID.
    let starts_attempt =
        |event: &&journal::Record| matches!(event.kind, EventKind::Created { .. } | EventKind::Resumed { .. });
    let attempts =
        records.iter().filter(starts_attempt).count() + usize::from(!attempt.is_same_process || records.is_empty());

    let interrupt = Interrupt::default();
    let sink =
        JournalSink { journal: journal.clone(), interruption, interrupt: &interrupt, observer: attempt.observer };
    let context = RunContext {
        transport: attempt.transport.unwrap_or(world),
        journal: Box::new(sink),
        renderer: Box::new(NullRenderer),
        interrupt: &interrupt,
        operator: Operator {
            who: "op@bastion".to_owned(),
            machine: "m".to_owned(),
            pid: u32::try_from(attempts).unwrap(),
            pid_started: 1,
        },
    };

    let result = if records.is_empty() {
        world.drive(begin_run(confirmation, context))
    } else if attempt.is_same_process {
        world.drive(continue_in_process(confirmation, &records, context))
    } else {
        world.drive(resume_run(confirmation, &records, None, context))
    };

    // etcdops must be able to read the journal that it has written.
    let read = State::try_from_events(confirmation.plan(), journal.events().iter().map(|record| &**record));
    if let Err((number, reason)) = read {
        panic!("record {number}: {reason}\n{}", journal.tail());
    }
    result
}

/// Accepts some prompts, and declines the next one. Returns the result if the run started anyway.
pub fn run_and_decline(
    world: &World,
    plan: &Plan,
    journal: &MemoryJournal,
    accepted_prompts: usize,
) -> Option<RunResult> {
    let operator = DecliningPrompter(AtomicUsize::new(accepted_prompts));
    let confirmation = world.drive(confirm_plan(plan, &State::default(), &operator, false))?.ok()?;
    run_or_resume(world, &confirmation, journal, Interruption::None)
}

pub fn is_done(result: Option<&RunResult>) -> bool {
    result.is_some_and(|result| result.outcome == RunOutcome::Done)
}

pub fn is_auto_abandoned(result: Option<&RunResult>) -> bool {
    result.is_some_and(|result| result.is_auto_abandoned)
}
