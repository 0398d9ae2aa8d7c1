//! The sweep: every embedded runbook on the simulated world, undisturbed; killed at every record and resumed; with every
//! misfortune at every change, healed and resumed. Same end, no promise broken, the plan's models equal to the world.

mod agreement;
mod by_hand;
mod cases;
mod cold;
mod consent;
mod content;
mod control_plane;
mod failed_queries;
pub mod harness;
mod members;
mod monitor;
mod order;
pub mod scenarios;
mod short;
mod split;
mod stopped;
mod stuck;
mod tally;
mod together;

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::world::Ending as End;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::{Plan, PlannedCall};
use etcdops::engine::run::confirmation::Confirmation;
use etcdops::engine::runbook::catalogue::Catalogue;

use harness::{Moment, Record, agreed, is_done, live_truly};
use scenarios::{Clusters, Outline, Scenario};
use tally::Tally;

/// Of the cases that take a run of their own one in so many is tried; `ETCDOPS_SWEEP_EVERY` says otherwise, and `make soak` tries all.
/// Which ones is fixed. Always tried: undisturbed runs, kills at every record, and troubles after every second of them.
const EVERY: u64 = 288;

/// The time that the world rests before two ends are compared.
const REST: Duration = Duration::from_secs(60);

/// One scenario with what its undisturbed run came to.
struct Sweep<'a> {
    scenario: &'a Scenario,
    /// The position among the scenarios of the same runbook. It selects the troubles, and 0 gets all of them.
    place: usize,
    plan: &'a Plan,
    confirmation: &'a Confirmation<'a>,
    end: String,
    /// The records of the undisturbed run, and the world at each record.
    record: Record,
    moments: Vec<Moment>,
    /// The changes that the plan's steps and their bookkeeping ask for.
    changes: std::ops::Range<usize>,
    tally: &'a Tally,
    /// The sampling rate, and its start.
    every: u64,
    number: Cell<u64>,
}

#[test]
fn every_embedded_runbook_survives_kills_and_misfortunes() {
    // Replays the scenarios whose name contains this text, on any version and size. A failing case prints its name.
    match std::env::var("ETCDOPS_SWEEP") {
        Ok(text) => sweep_all(Clusters::All, |it| it.to_string().contains(&text), 0),
        Err(_) => sweep_all(Clusters::Rotating, |_| true, 0),
    }
}

/// Every variant on every size. Each version is a test, so that the slow tier can be partitioned.
mod full_sweep {
    use super::scenarios::{Clusters, VERSIONS};

    macro_rules! versions {
        ($($name:ident: $index:literal,)*) => {
            const _: () = assert!([$($index),*].len() == VERSIONS.len());
            $(
                #[test]
                fn $name() {
                    super::sweep_all(Clusters::All, |it| it.version == VERSIONS[$index], $index);
                }
            )*
        };
    }

    versions! { on_3_3: 0, on_3_4: 1, on_3_5_16: 2, on_3_5: 3, on_3_6: 4, on_3_7: 5, }
}

/// `first_place` is the place of each runbook's first scenario.
fn sweep_all(clusters: Clusters, wanted: impl Fn(&Outline) -> bool, first_place: usize) {
    let own = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/safety/runbooks");
    let catalogue = Catalogue::open(std::path::Path::new(own)).unwrap();
    let all = scenarios::build(&catalogue, clusters, wanted);
    let tally = Tally::default();
    let chosen = std::env::var("ETCDOPS_SWEEP_EVERY").ok().and_then(|text| text.parse().ok());
    let every = chosen.unwrap_or(if crate::support::soak() { 1 } else { EVERY });
    for of_runbook in all.chunk_by(|one, other| one.name == other.name) {
        for (place, scenario) in (first_place..).zip(of_runbook) {
            sweep(scenario, place, &tally, every);
        }
    }
    tally.close(all.len());
}

/// Refused if expected, for the right reason, and without any change.
fn judge_refusal(scenario: &Scenario, tally: &Tally, refusals: &[Refusal], untouched: bool) {
    tally.cases.fetch_add(1, Ordering::Relaxed);
    let reason: Vec<String> = refusals.iter().map(|refusal| refusal.reason.clone()).collect();
    if !scenario.refused {
        tally.fail(scenario, "undisturbed", &format!("no plan: {}", reason.join("; ")), None);
    } else if !reason.iter().any(|reason| reason.contains(scenario.refusal)) {
        let text = format!("refused, but not for `{}`: {}", scenario.refusal, reason.join("; "));
        tally.fail(scenario, "undisturbed", &text, None);
    } else if !untouched {
        tally.fail(scenario, "undisturbed", "refused, and yet something was changed", None);
    }
}

fn sweep(scenario: &Scenario, place: usize, tally: &Tally, every: u64) {
    let world = scenario.world.fork();
    let before = world.essence();
    let changes = world.changes();
    let plan = match scenario.job().plan(&world, 1) {
        Ok(plan) => plan,
        Err(refusals) => {
            let untouched = world.essence() == before && world.changes() == changes;
            judge_refusal(scenario, tally, &refusals, untouched);
            return;
        }
    };
    if scenario.refused {
        tally.fail(scenario, "undisturbed", "a plan was made where a refusal was expected", None);
        return;
    }
    let mut untitled = plan.clone();
    untitled.steps.iter_mut().for_each(|step| step.title = None);
    (untitled.summary.phases, untitled.summary.downtime) = (Vec::new(), None);
    if plan.regenerate_descriptions() != Ok(untitled) {
        tally.fail(scenario, "undisturbed", "told anew, the plan says something else", None);
    }
    if plan.steps.iter().any(|step| step.outage.is_some()) {
        scenario.world.allow_quorum_loss();
        world.allow_quorum_loss();
    }
    let record = Record::default();
    let first = world.changes() + 1;
    let confirmation = agreed(&plan);
    let (ending, lies, moments) = live_truly(&world, &confirmation, &record);
    tally.cases.fetch_add(1, Ordering::Relaxed);
    let changes = first..world.changes() + 1;
    world.pass(REST);
    let mut wrong = world.check_end(End::Done, scenario.kept);
    wrong.extend(lies);
    wrong.extend(monitor::find_undeserved_warnings(scenario, &world, &plan, &record));
    wrong.extend((scenario.end)(&world));
    wrong.extend(given_back_inside(&plan));
    wrong.extend(cold::start_too_early(&plan));
    if !is_done(ending.as_ref()) {
        wrong.push(format!("{ending:?}"));
    }
    if !wrong.is_empty() {
        tally.fail(scenario, "undisturbed", &wrong.join("; "), Some(&record));
        return;
    }
    let sweep = Sweep {
        scenario,
        place,
        plan: &plan,
        confirmation: &confirmation,
        end: world.essence(),
        record,
        moments,
        changes,
        tally,
        every,
        number: Cell::new(u64::try_from(scenario.to_string().bytes().map(usize::from).sum::<usize>()).unwrap_or(0)),
    };
    sweep.as_if_never_away();
    sweep.killed_at_every_record();
    sweep.killed_beside_every_fault();
    sweep.struck_at_every_change();
    sweep.kills();
    sweep.never_resumed();
    sweep.control_planes_return();
    sweep.ctrl_c();
    sweep.refusals_at_questions();
    sweep.kills_in_the_middle();
    sweep.adoptions();
    sweep.adoptions_from_the_living();
    sweep.mishaps();
    sweep.kills_beside_faults();
    sweep.old_members_return();
    sweep.ignored_changes(&world.changes_of_steps(first));
}

/// A hold that a step inside it already gives back.
fn given_back_inside(plan: &Plan) -> Vec<String> {
    let mut found = Vec::new();
    for hold in plan.holds() {
        let take = &plan.steps[hold.acquire];
        let give = &plan.steps[hold.release];
        for inside in &plan.steps[hold.acquire + 1..hold.release] {
            let same = |call: &PlannedCall| {
                let own = |given: &PlannedCall| given.host == call.host && given.action == call.action;
                give.calls.iter().any(own)
            };
            if inside.calls.iter().any(same) {
                found.push(format!("{} gives back what {} takes", inside.path, take.path));
            }
        }
    }
    found
}
