//! The engine in the simulated world, with the helpers that its tests share. `safety.rs` sweeps every runbook.

mod blank_hosts;
mod converge;
mod corrupt_alarm;
mod custom_runbooks;
mod debug_log;
mod defrag;
mod enable_tls;
mod fault_injection;
mod fresh_host;
mod futile_waits;
mod health_guards;
mod interruptions;
mod journal;
mod lifecycle;
mod local_run;
mod next_start;
mod offline_backup;
mod pause;
mod peer_links;
mod peer_url;
mod promises;
mod recovery;
mod refusals;
mod request_counts;
mod retired;
mod reverted_stop;
mod revision_bump;
mod runbook_format;
mod settings;
mod takeover;
mod unknown_facts;
mod upgrade;
mod wait_causes;
mod waits;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use crate::world::World;
use etcdops::base::duration::Span;
use etcdops::base::id::RunId;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::observed::LastKnownState;
use etcdops::engine::event::{Event, EventKind, Operator, Renderer, RunOutcome};
use etcdops::engine::plan::request::Request;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::begin::{RunContext, begin_run, resume_run};
use etcdops::engine::run::confirmation::{OperatorAnswer, Prompter, Question, confirm_plan};
use etcdops::engine::run::driver::RunResult;
use etcdops::engine::run::interrupt::Interrupt;
use etcdops::engine::run::journal::{Journal, JournalError, Record};
use etcdops::engine::run::prepare::{PlanResult, prepare_plan};
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::op::{Call, CallTarget, HostOp, NoProgress, ProgressSink};
use etcdops::transport::{self, Transport};

struct Nobody;

impl Prompter for Nobody {
    fn ask<'a>(&'a self, _question: &'a Question) -> Pin<Box<dyn Future<Output = OperatorAnswer> + Send + 'a>> {
        Box::pin(async { OperatorAnswer::NoTerminal })
    }
}

struct Silent;

impl Renderer for Silent {
    fn show(&mut self, _event: &Event) {}
}

/// Keeps records until `most`, then dies like a killed process.
#[derive(Clone)]
struct KeptJournal {
    events: Arc<Mutex<Vec<Record>>>,
    most: usize,
}

impl KeptJournal {
    fn until(most: usize) -> Self {
        Self { events: Arc::default(), most }
    }
}

struct Killed;

impl Journal for KeptJournal {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        let mut events = self.events.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if events.len() >= self.most {
            drop(events);
            // Unlike a panic it prints nothing.
            std::panic::resume_unwind(Box::new(Killed));
        }
        events.push(record.clone());
        Ok(())
    }
}

fn operator() -> Operator {
    Operator { who: "op@bastion".to_owned(), machine: "m".to_owned(), pid: 1, pid_started: 1 }
}

fn planned(world: &World, cluster: &ClusterConfig, name: &str, parameters: &BTreeMap<String, Value>) -> PlanResult {
    accepting(world, cluster, (name, parameters), &[])
}

fn accepting(
    world: &World,
    cluster: &ClusterConfig,
    asked: (&str, &BTreeMap<String, Value>),
    accept: &[String],
) -> PlanResult {
    through(world, world, cluster, asked, accept)
}

fn through(
    world: &World,
    transport: &dyn Transport,
    cluster: &ClusterConfig,
    asked: (&str, &BTreeMap<String, Value>),
    accept: &[String],
) -> PlanResult {
    from_catalogue(Catalogue::embedded(), world, transport, cluster, asked, accept)
}

/// Plans `name` with these files in the operator's runbook directory.
fn planned_with_files(world: &World, cluster: &ClusterConfig, name: &str, files: &[(&str, &str)]) -> PlanResult {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(dir.path().join(format!("{name}.yaml")), text).unwrap();
    }
    from_catalogue(Catalogue::open(dir.path()).unwrap(), world, world, cluster, (name, &BTreeMap::new()), &[])
}

fn from_catalogue(
    mut catalogue: Catalogue,
    world: &World,
    transport: &dyn Transport,
    cluster: &ClusterConfig,
    (name, parameters): (&str, &BTreeMap<String, Value>),
    accept: &[String],
) -> PlanResult {
    let name = &catalogue.find(name).unwrap().name.clone();
    let document = catalogue.load(name).unwrap();
    let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 7);
    let includes =
        |name: &str| catalogue.load(name).map(|found| found.runbook.clone()).map_err(|error| error.to_string());
    let request = Request {
        name,
        runbook: &document.runbook,
        includes: &includes,
        cluster,
        parameters,
        run: &run,
        dead: &[],
        remembered: &LastKnownState::default(),
        is_urgent: false,
        accept,
    };
    world.drive(prepare_plan(&request, transport)).expect("planning ends")
}

fn carried_out(world: &World, plan: &Plan, kept: &KeptJournal) -> Option<RunResult> {
    carried_out_acknowledging(world, plan, kept, None)
}

fn carried_out_acknowledging(world: &World, plan: &Plan, kept: &KeptJournal, step: Option<&str>) -> Option<RunResult> {
    let interrupt = Interrupt::default();
    let run = async {
        let confirmation = confirm_plan(plan, &State::default(), &Nobody, true).await.unwrap();
        let confirmation = confirmation.acknowledging(step.map(str::to_owned));
        let means = RunContext {
            transport: world,
            journal: Box::new(kept.clone()),
            renderer: Box::new(Silent),
            interrupt: &interrupt,
            operator: operator(),
        };
        let events = kept.events.lock().unwrap().clone();
        if events.is_empty() {
            begin_run(&confirmation, means).await
        } else {
            resume_run(&confirmation, &events, None, means).await
        }
    };
    let driven = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| world.drive(run)));
    let events = kept.events.lock().unwrap();
    State::try_from_events(plan, events.iter().map(|record| &**record)).expect("what it has written it can read again");
    driven.ok().flatten()
}

/// Begun, and killed behind the first record of this kind; ready to go on.
fn killed_behind(world: &World, plan: &Plan, last: impl Fn(&EventKind) -> bool) -> KeptJournal {
    let whole = KeptJournal::until(usize::MAX);
    carried_out(&world.fork(), plan, &whole).unwrap();
    let place = whole.events.lock().unwrap().iter().position(|record| last(&record.kind));
    let mut kept = KeptJournal::until(place.expect("there is such a record") + 1);
    assert!(carried_out(world, plan, &kept).is_none(), "it is killed");
    world.clear_kill();
    kept.most = usize::MAX;
    kept
}

fn restart_all() -> BTreeMap<String, Value> {
    BTreeMap::from([("hosts".to_owned(), json!("etcd-1,etcd-2,etcd-3"))])
}

/// The plan of a runbook that is written out here.
fn trial(world: &World, steps: &str) -> Plan {
    let text = format!("title: Trial\nsteps:\n{steps}\n");
    let (_, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let document =
        etcdops::engine::runbook::parse::parse_runbook(etcdops::base::yaml::SourceFile::new("trial", &text)).unwrap();
    let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 7);
    let request = Request {
        name: "trial",
        runbook: &document.runbook,
        includes: &|_: &str| Err(String::new()),
        cluster: &cluster,
        parameters: &BTreeMap::new(),
        run: &run,
        dead: &[],
        remembered: &LastKnownState::default(),
        is_urgent: false,
        accept: &[],
    };
    *world.drive(prepare_plan(&request, world)).unwrap().unwrap()
}
