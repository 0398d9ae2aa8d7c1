//! A failed query is not an empty answer. Each kind of query that a plan needs fails or is denied, on one host and on
//! all.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;

use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::op::{Call, CallError, CallTarget, Fault, ProgressSink};
use etcdops::session::advice::refusal::failure_from_refusals;
use etcdops::step::Risk;
use etcdops::transport::{FutureReply, Transport};

use super::harness::{MemoryJournal, is_done, run_with_transport};
use super::scenarios::{self, Clusters, Scenario};
use crate::world::World;

/// The message of every injected error.
const MESSAGE: &str = "injected failure";

/// One kind of query, such as `InspectService`, with the host or endpoint that it was sent to.
fn identify(call: &Call) -> Option<(String, String)> {
    let (operation, target) = match &call.to {
        _ if call.to.is_change() => return None,
        CallTarget::Host { host, op, .. } => (format!("{op:?}"), host.clone()),
        CallTarget::Etcd { endpoint, op } => (format!("{op:?}"), endpoint.clone()),
        CallTarget::BackupStore(op) => (format!("{op:?}"), "this machine".to_owned()),
        CallTarget::Http(_) => ("Http".to_owned(), "an endpoint".to_owned()),
        CallTarget::V2(_) => ("V2".to_owned(), "a member".to_owned()),
        CallTarget::Bastion { .. } | CallTarget::Local { .. } => ("Command".to_owned(), "this machine".to_owned()),
    };
    Some((operation.chars().take_while(char::is_ascii_alphanumeric).collect(), target))
}

#[derive(Clone, Debug)]
struct Injection {
    kind: String,
    /// `None`: every target.
    target: Option<String>,
    is_denied: bool,
}

/// Wraps the world, fails the queries that match the injection, and records all queries.
struct FaultyTransport<'a> {
    world: &'a World,
    injection: Option<&'a Injection>,
    seen: Mutex<BTreeMap<String, BTreeSet<String>>>,
}

impl<'a> FaultyTransport<'a> {
    fn new(world: &'a World, injection: Option<&'a Injection>) -> Self {
        Self { world, injection, seen: Mutex::default() }
    }
}

impl Transport for FaultyTransport<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        let Some((kind, target)) = identify(call) else { return self.world.perform(call, watch) };
        self.seen.lock().unwrap().entry(kind.clone()).or_default().insert(target.clone());

        let applies = |it: &&Injection| it.kind == kind && it.target.as_ref().is_none_or(|only| *only == target);
        let fault = match (self.injection.filter(applies), &call.to) {
            (None, _) => return self.world.perform(call, watch),
            (Some(Injection { is_denied: true, .. }), CallTarget::Host { .. }) => Fault::Sudo,
            (Some(Injection { is_denied: true, .. }), _) => Fault::Auth,
            (Some(_), _) => Fault::Refused,
        };
        Box::pin(std::future::ready(Err(CallError::new(fault, kind, target, MESSAGE))))
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(duration)
    }
}

fn list_injections(queries: &BTreeMap<String, BTreeSet<String>>) -> Vec<Injection> {
    let mut injections = Vec::new();
    for (kind, targets) in queries {
        let single = targets.first().filter(|_| targets.len() > 1).cloned();
        for target in single.into_iter().map(Some).chain([None]) {
            for is_denied in [false, true] {
                injections.push(Injection { kind: kind.clone(), target: target.clone(), is_denied });
            }
        }
    }
    injections
}

fn refusal_text(scenario: &Scenario, refusals: &[Refusal]) -> String {
    failure_from_refusals(&scenario.name, refusals).one_line()
}

fn list_changes(plan: &Plan) -> BTreeSet<(&str, Option<&str>)> {
    let changes = plan.calls().filter(|(step, _)| step.risk > Risk::ReadOnly);
    changes.map(|(step, call)| (step.path.as_str(), call.host.as_deref())).collect()
}

/// Whether the plan shows the injected error to the operator before the confirmation.
fn is_disclosed(plan: &Plan) -> bool {
    plan.summary.warnings.iter().chain(&plan.notes).any(|text| text.contains(MESSAGE))
}

/// The result of a scenario whose queries all succeed.
struct Undisturbed {
    plan: Result<Plan, Vec<Refusal>>,
    injections: Vec<Injection>,
    /// The final state, if runs are compared.
    end: Option<String>,
}

fn run_to_end(scenario: &Scenario, plan: &Plan, injection: Option<&Injection>) -> Option<(String, MemoryJournal)> {
    let world = scenario.world.fork();
    let journal = MemoryJournal::default();
    world.allow_quorum_loss();
    let result = run_with_transport(&world, &FaultyTransport::new(&world, injection), plan, &journal);
    world.advance(super::SETTLE_TIME);
    is_done(result.as_ref()).then(|| (world.state_summary(), journal))
}

fn plan_with(scenario: &Scenario, transport: &FaultyTransport<'_>) -> Result<Plan, Vec<Refusal>> {
    let job = scenario.job();
    job.plan_through(transport.world, transport, &job.run_id(transport.world, 1))
}

fn observe_undisturbed(scenario: &Scenario, compares_runs: bool) -> Undisturbed {
    let world = scenario.world.fork();
    let transport = FaultyTransport::new(&world, None);
    let plan = plan_with(scenario, &transport);
    let injections = list_injections(&transport.seen.lock().unwrap());

    let run = plan.as_ref().ok().filter(|_| compares_runs);
    let end = run.map(|plan| run_to_end(scenario, plan, None).expect("the undisturbed run succeeds").0);
    Undisturbed { plan, injections, end }
}

fn find_violation(scenario: &Scenario, undisturbed: &Undisturbed, injection: &Injection) -> Option<String> {
    let world = scenario.world.fork();
    let (expected, plan) =
        match (&undisturbed.plan, plan_with(scenario, &FaultyTransport::new(&world, Some(injection)))) {
            (Err(_), Err(_)) => return None,
            (Err(refusals), Ok(_)) => return Some(format!("no longer refused: {}", refusal_text(scenario, refusals))),
            (Ok(_), Err(refusals)) => {
                let text = refusal_text(scenario, &refusals);
                return (!text.contains(MESSAGE)).then(|| format!("the error does not name the query: {text}"));
            }
            (Ok(expected), Ok(plan)) => (expected, plan),
        };
    if is_disclosed(&plan) {
        return None;
    }

    let skipped: Vec<_> = list_changes(expected).difference(&list_changes(&plan)).copied().collect();
    if !skipped.is_empty() {
        return Some(format!("the plan silently omits {skipped:?}"));
    }
    if expected.summary.data_loss.is_some() && plan.summary.data_loss.is_none() {
        return Some("the plan silently omits its data loss".to_owned());
    }

    // The failure persists during the run. The run may fail because of it, but must not succeed with another result.
    let expected_end = undisturbed.end.as_ref()?;
    let (end, journal) = run_to_end(scenario, &plan, Some(injection))?;
    (end != *expected_end && !journal.text().contains(MESSAGE)).then(|| format!("the run succeeds with:\n{end}"))
}

#[derive(Clone, Copy, PartialEq)]
enum Extent {
    /// Every third injection, in rotation.
    SampleOfPlans,
    Plans,
    Runs,
}

fn sweep(scenarios: &[Scenario], extent: Extent) {
    let mut violations = Vec::new();
    let mut cases = 0;
    let stride = if extent == Extent::SampleOfPlans { 3 } else { 1 };
    for (number, scenario) in scenarios.iter().enumerate() {
        let undisturbed = observe_undisturbed(scenario, extent == Extent::Runs);
        for injection in undisturbed.injections.iter().skip(number % stride).step_by(stride) {
            cases += 1;
            let violation = find_violation(scenario, &undisturbed, injection);
            violations.extend(violation.map(|text| format!("{scenario} | {injection:?} | {text}")));
        }
    }

    println!("{cases} cases in {} scenarios", scenarios.len());
    assert!(cases > 4 * scenarios.len());
    assert!(violations.is_empty(), "{} violations:\n{}", violations.len(), violations.join("\n"));
}

/// The first variant of each runbook, and one cluster of each variant that is refused.
#[test]
fn no_plan_treats_a_failed_query_as_an_answer() {
    let mut all = scenarios::build(&Catalogue::embedded(), Clusters::Typical, |_| true);
    let mut runbooks = BTreeSet::new();
    all.retain(|scenario| scenario.refused || runbooks.insert(scenario.name.clone()));
    sweep(&all, Extent::SampleOfPlans);
}

mod full_sweep {
    use super::{Catalogue, Clusters, Extent, scenarios, sweep};

    fn sweep_runs(is_wanted: fn(&str) -> bool) {
        let wanted = scenarios::build(&Catalogue::embedded(), Clusters::Rotating, |outline| is_wanted(outline.name));
        sweep(&wanted, Extent::Runs);
    }

    #[test]
    fn runs_before_recover() {
        sweep_runs(|name| name < "recover");
    }

    #[test]
    fn runs_of_recover() {
        sweep_runs(|name| name.starts_with("recover"));
    }

    #[test]
    fn runs_after_recover() {
        sweep_runs(|name| name > "recover" && !name.starts_with("recover"));
    }

    #[test]
    fn every_refusal_outlasts_a_failed_query() {
        sweep(&scenarios::build(&Catalogue::embedded(), Clusters::Newest, |outline| outline.refused), Extent::Plans);
    }
}
