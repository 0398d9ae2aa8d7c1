//! Runs plans in the simulated world, kills them, and reports the result.

pub mod both;
mod deaths;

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

pub use both::{OPERATORS, both};
pub use deaths::Deaths;

/// Finds a runbook by name, for includes.
pub type Includes<'a> = &'a dyn Fn(&str) -> Result<Runbook, String>;

/// Says yes so often, then no.
struct Unwilling(AtomicUsize);

impl Prompter for Unwilling {
    fn ask<'a>(&'a self, _: &'a Question) -> Pin<Box<dyn Future<Output = OperatorAnswer> + Send + 'a>> {
        let patient = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
        Box::pin(async move { if patient { OperatorAnswer::Yes } else { OperatorAnswer::No } })
    }
}

struct Silent;

impl Renderer for Silent {
    fn show(&mut self, _event: &Event) {}
}

/// The journal of one run, through all its lives.
#[derive(Clone, Default)]
pub struct Record {
    events: Arc<Mutex<Vec<journal::Record>>>,
}

/// A moment of an undisturbed run: just before a record is kept.
pub struct Moment {
    pub world: World,
    /// Changes asked for until then.
    pub changes: usize,
    /// A step is about to begin: a run can go on from here as if it had never been away.
    between_steps: bool,
}

/// Looks on while an undisturbed run is carried out: compares plan and world whenever a call begins, and keeps all moments.
struct Witness<'a> {
    world: &'a World,
    plan: &'a Plan,
    seen: &'a Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    wrong: Vec<String>,
    moments: Vec<Moment>,
}

/// The accidents of one life of the program.
#[derive(Clone, Copy)]
pub enum Fate<'a> {
    /// Nothing, or what the world has in store.
    Peace,
    /// Ctrl-C so many times when it keeps the record of this number.
    Pressed(usize, u8),
    /// SIGKILL when it is about to keep a record at which no life before was killed.
    KilledAtNews(&'a Deaths),
}

/// The sink of one life.
struct Sink<'a> {
    record: Record,
    fate: Fate<'a>,
    interrupt: &'a Interrupt,
    witness: Option<Witness<'a>>,
}

/// More records than any run needs.
const RUNAWAY: usize = 4000;

impl Record {
    /// The first so many records, on their own.
    pub fn first(&self, most: usize) -> Self {
        let events = self.events()[..most].to_vec();
        Self { events: Arc::new(Mutex::new(events)) }
    }

    /// The record, from a host's copy.
    pub fn parsed(copy: &[u8]) -> Self {
        let events = journal::parse(std::path::Path::new("copy"), copy).unwrap();
        let records = events.into_iter().map(|event| journal::Record::from_event(event).unwrap());
        Self { events: Arc::new(Mutex::new(records.collect())) }
    }

    pub fn events(&self) -> MutexGuard<'_, Vec<journal::Record>> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The end of the story.
    fn tail(&self) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// Everything but the plan, one line each.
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

impl Journal for Sink<'_> {
    fn append(&mut self, record: &journal::Record) -> Result<(), JournalError> {
        let kept = self.record.events().len();
        if let Fate::Pressed(number, times) = self.fate
            && kept == number
        {
            for _ in 0..times {
                self.interrupt.press();
            }
        }
        if let Fate::KilledAtNews(deaths) = self.fate
            && deaths.strike(&record.kind)
        {
            return Ok(());
        }
        if let Some(witness) = &self.witness {
            witness.query(&self.record, record);
        }
        assert!(kept < RUNAWAY, "runs for ever:\n{}", self.record.tail());
        self.record.events().push(record.clone());
        Ok(())
    }
}

impl Witness<'_> {
    fn query(&self, record: &Record, event: &Event) {
        let mut state = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if let EventKind::CallStarted { step, .. } = &event.kind
            && !record.started(step)
        {
            state.wrong.extend(lies(self.world, self.plan, step));
        }
        state.moments.push(Moment {
            world: self.world.fork(),
            changes: self.world.changes(),
            between_steps: matches!(event.kind, EventKind::StepStarted { .. }),
        });
    }
}

impl Record {
    /// The number of records at the end of a step's first change: from then on the run can only be resumed.
    pub fn begun(&self) -> Option<usize> {
        let changed = |event: &journal::Record| {
            let done = |end: &CallEnd| matches!(end, CallEnd::Done { already: false, .. });
            matches!(&event.kind, EventKind::CallEnded { end, .. } if done(end))
        };
        self.events().iter().position(changed).map(|place| place + 1)
    }

    fn started(&self, wanted: &str) -> bool {
        let started =
            |event: &journal::Record| matches!(&event.kind, EventKind::CallStarted { step, .. } if step == wanted);
        self.events().iter().any(started)
    }
}

/// The steps before which the plan's model differs from the true state.
fn lies(world: &World, plan: &Plan, path: &str) -> Vec<String> {
    // No guard waits for the model before such an action, so the plan claims nothing about the members there.
    let is_unguarded =
        |call: &PlannedCall| registry::build_action(&call.action).is_ok_and(|it| it.ignores_cluster_state());
    let step = plan.steps.iter().find(|step| step.path == path && !step.calls.iter().any(is_unguarded));
    let Some(model) = step.and_then(|step| step.model_before.as_ref()) else {
        return Vec::new();
    };
    if model.members.is_empty() {
        // No member answered when the plan was made: it claims nothing.
        return Vec::new();
    }
    let truth = world.model();
    // Nothing runs: with several clusters on the disks, the next one is unknown.
    if truth.cluster_id.is_none() {
        return Vec::new();
    }
    let runs = |planned: &ModelMember| {
        let host = planned.host.as_ref();
        host.is_some_and(|host| world.member_id(host).is_some())
    };
    let mut found = Vec::new();
    if truth.members.len() != model.members.len() {
        found.push(format!(
            "{path}: the plan expects {} members, there are {}",
            model.members.len(),
            truth.members.len()
        ));
    }
    for planned in &model.members {
        let real = truth.members.iter().find(|real| match planned.id {
            Some(id) => real.id == Some(id),
            None => real.peer_urls == planned.peer_urls,
        });
        match real {
            None => found.push(format!("{path}: {} {:?} is no member", planned.name, planned.peer_urls)),
            Some(real) if real.learner != planned.learner => {
                found.push(format!("{path}: {} is a learner: {}", planned.name, real.learner));
            }
            // Without a quorum no member is healthy, but those that are up do run.
            Some(_) if planned.up && !model.has_quorum() && runs(planned) => {}
            Some(real) if real.up != planned.up => {
                found.push(format!("{path}: {:?} is up: {}, the plan says otherwise", planned.peer_urls, real.up));
            }
            Some(_) => {}
        }
    }
    found
}

/// A runbook with its parameters, on a world.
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
    /// The plan for the present world. `attempt` distinguishes runs.
    pub fn plan(&self, world: &World, attempt: u64) -> Result<Plan, Vec<Refusal>> {
        self.plan_run(world, &self.run_id(world, attempt))
    }

    pub fn run_id(&self, world: &World, attempt: u64) -> RunId {
        // The plan names the backups that have expired at the time in the run's ID.
        let has_retention = self.cluster.backups.keep != etcdops::cluster::host::Keep::default();
        let planned = if has_retention { world.now() } else { jiff::Timestamp::UNIX_EPOCH };
        RunId::from_parts(planned, attempt)
    }

    /// The plan of this run for the present world.
    pub fn plan_run(&self, world: &World, run: &RunId) -> Result<Plan, Vec<Refusal>> {
        self.plan_through(world, world, run)
    }

    /// The same, with a transport that wraps the world.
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
            accept: &[],
        };
        let prepared = world.drive(prepare_plan(&request, transport)).expect("nobody kills the planning");
        prepared.map(|plan| *plan)
    }
}

/// The conditions of a life.
struct RunAttempt<'a> {
    /// It is the life that kept the record, between two steps; otherwise it starts again, as a resumed run if the record shows a start.
    same: bool,
    witness: Option<Witness<'a>>,
    /// Replaces the world as the transport.
    transport: Option<&'a dyn Transport>,
}

const NEW: RunAttempt<'_> = RunAttempt { same: false, witness: None, transport: None };

/// `--yes`, once for all lives of a plan.
pub fn agreed(plan: &Plan) -> Confirmation<'_> {
    let (new, nobody) = (State::default(), Unwilling(AtomicUsize::new(0)));
    let mut asked = pin!(confirm_plan(plan, &new, &nobody, true));
    match asked.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(Ok(confirmation)) => confirmation,
        other => panic!("--yes asks nobody: {other:?}"),
    }
}

/// Runs the plan, or resumes it if the record shows a start. `None`: killed on the way.
pub fn live(world: &World, confirmation: &Confirmation<'_>, record: &Record, fate: Fate<'_>) -> Option<RunResult> {
    drive(world, confirmation, record, fate, NEW)
}

/// Runs the plan from its beginning, with a transport that wraps the world.
pub fn live_through(world: &World, transport: &dyn Transport, plan: &Plan, record: &Record) -> Option<RunResult> {
    drive(world, &agreed(plan), record, Fate::Peace, RunAttempt { transport: Some(transport), ..NEW })
}

/// The whole plan, undisturbed, with each step's model compared with the world. Returns the ending, the differences between plan and world,
/// and all moments on the way.
pub fn live_truly(
    world: &World,
    confirmation: &Confirmation<'_>,
    record: &Record,
) -> (Option<RunResult>, Vec<String>, Vec<Moment>) {
    let state = Mutex::default();
    let witness = Witness { world, plan: confirmation.plan(), seen: &state };
    let attempt = RunAttempt { witness: Some(witness), ..NEW };
    let ending = drive(world, confirmation, record, Fate::Peace, attempt);
    let state = state.into_inner().unwrap_or_else(PoisonError::into_inner);
    (ending, state.wrong, state.moments)
}

/// The same life from its last moment between two steps at which `early` holds; from the beginning if there is none. Lives that differ only
/// later share their past. Returns its position, its records, and a way to continue it.
pub fn before(
    moments: &[Moment],
    beginning: &World,
    whole: &Record,
    early: impl Fn(usize, &Moment) -> bool,
) -> (World, Record) {
    let fit = |(number, moment): &(usize, &Moment)| moment.between_steps && early(*number, moment);
    match moments.iter().enumerate().filter(fit).last() {
        Some((number, moment)) => (moment.world.fork(), whole.first(number)),
        None => (beginning.fork(), Record::default()),
    }
}

/// Goes on with the life of [`before`].
pub fn live_on(world: &World, confirmation: &Confirmation<'_>, record: &Record, fate: Fate<'_>) -> Option<RunResult> {
    drive(world, confirmation, record, fate, RunAttempt { same: true, ..NEW })
}

fn drive(
    world: &World,
    confirmation: &Confirmation<'_>,
    record: &Record,
    fate: Fate<'_>,
    attempt: RunAttempt<'_>,
) -> Option<RunResult> {
    let records = record.events().clone();
    // Each life is a process of its own.
    let begun = |event: &&journal::Record| matches!(event.kind, EventKind::Created { .. } | EventKind::Resumed { .. });
    let attempts = records.iter().filter(begun).count() + usize::from(!attempt.same || records.is_empty());
    let interrupt = Interrupt::default();
    let sink = Sink { record: record.clone(), fate, interrupt: &interrupt, witness: attempt.witness };
    let means = RunContext {
        transport: attempt.transport.unwrap_or(world),
        journal: Box::new(sink),
        renderer: Box::new(Silent),
        interrupt: &interrupt,
        operator: Operator {
            who: "op@bastion".to_owned(),
            machine: "m".to_owned(),
            pid: u32::try_from(attempts).unwrap(),
            pid_started: 1,
        },
    };
    let ending = if records.is_empty() {
        world.drive(begin_run(confirmation, means))
    } else if attempt.same {
        world.drive(continue_in_process(confirmation, &records, means))
    } else {
        world.drive(resume_run(confirmation, &records, None, means))
    };
    // It can read its own output again.
    let read = State::try_from_events(confirmation.plan(), record.events().iter().map(|record| &**record));
    if let Err((number, reason)) = read {
        panic!("record {number}: {reason}\n{}", record.tail());
    }
    ending
}

/// The operator says yes to as many questions, then no. The ending, if it was begun all the same.
pub fn declined(world: &World, plan: &Plan, record: &Record, after: usize) -> Option<RunResult> {
    let operator = Unwilling(AtomicUsize::new(after));
    let confirmation = world.drive(confirm_plan(plan, &State::default(), &operator, false))?.ok()?;
    live(world, &confirmation, record, Fate::Peace)
}

pub fn is_done(ending: Option<&RunResult>) -> bool {
    ending.is_some_and(|ending| ending.outcome == RunOutcome::Done)
}

pub fn is_withdrawn(ending: Option<&RunResult>) -> bool {
    ending.is_some_and(|ending| ending.is_auto_abandoned)
}
