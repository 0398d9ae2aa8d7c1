//! The safety sweep, which runs every embedded runbook in the simulated world.
//!
//! Each runbook first runs undisturbed. It is then killed at every journal record, and gets every fault at every
//! change. After the fault is healed and the run is resumed, the final state must be that of the undisturbed run, and
//! no invariant may be violated. In the undisturbed run, the plan's model must also match the world at every step.

mod agreement;
mod by_hand;
mod cases;
mod concurrent;
mod confirmation;
mod content;
mod control_plane;
mod dead_joiner;
mod failed_queries;
pub mod harness;
mod hooks;
mod members;
mod monitor;
mod offline_backup;
mod order;
pub mod scenarios;
mod short_plan;
mod split_brain;
mod stopped;
mod tally;

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::world::RunStatus;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::{Plan, PlannedCall};
use etcdops::engine::run::confirmation::Confirmation;
use etcdops::engine::runbook::catalogue::Catalogue;

use harness::{Checkpoint, MemoryJournal, auto_confirm, is_done, run_observed};
use scenarios::{Clusters, Outline, Scenario};
use tally::Tally;

/// One in this many of the cases that need a run of their own is sampled, deterministically. `ETCDOPS_SWEEP_EVERY`
/// overrides the interval, and `make soak` runs all cases.
///
/// Three kinds of cases always run: the undisturbed run, a kill at every record, and a host fault after every second
/// kill.
const SAMPLE_INTERVAL: u64 = 288;

/// How long the world runs on before its final state is compared.
const SETTLE_TIME: Duration = Duration::from_secs(60);

/// One scenario, and the results of its undisturbed run.
struct Sweep<'a> {
    scenario: &'a Scenario,
    /// The index among the scenarios of the same runbook. It selects the faults, and index 0 gets all of them.
    scenario_index: usize,
    plan: &'a Plan,
    confirmation: &'a Confirmation<'a>,
    /// The final state of the undisturbed run.
    expected_state: String,
    /// The journal of the undisturbed run.
    journal: MemoryJournal,
    /// One checkpoint for each record of that journal.
    checkpoints: Vec<Checkpoint>,
    /// The numbers of the changes that the undisturbed run makes, including its bookkeeping.
    changes: std::ops::Range<usize>,
    tally: &'a Tally,
    /// One in this many cases runs.
    sample_interval: u64,
    /// Counts the cases. Its initial value depends on the scenario's name, so that scenarios sample different cases.
    sample_counter: Cell<u64>,
}

#[test]
fn every_embedded_runbook_survives_kills_and_faults() {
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

/// `first_index` is the `scenario_index` of each runbook's first scenario.
fn sweep_all(clusters: Clusters, wanted: impl Fn(&Outline) -> bool, first_index: usize) {
    let runbook_dir = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/safety/runbooks");
    let catalogue = Catalogue::open(std::path::Path::new(runbook_dir)).unwrap();
    let all = scenarios::build(&catalogue, clusters, wanted);
    let tally = Tally::default();
    let configured = std::env::var("ETCDOPS_SWEEP_EVERY").ok().and_then(|text| text.parse().ok());
    let sample_interval = configured.unwrap_or(if crate::support::soak() { 1 } else { SAMPLE_INTERVAL });

    for of_runbook in all.chunk_by(|one, other| one.name == other.name) {
        for (scenario_index, scenario) in (first_index..).zip(of_runbook) {
            sweep(scenario, scenario_index, &tally, sample_interval);
        }
    }
    tally.finish(all.len());
}

/// Checks that the refusal is expected, has the right reason, and has changed nothing.
fn check_refusal(scenario: &Scenario, tally: &Tally, refusals: &[Refusal], is_unchanged: bool) {
    tally.cases.fetch_add(1, Ordering::Relaxed);

    let reasons: Vec<String> = refusals.iter().map(|refusal| refusal.reason.clone()).collect();
    if !scenario.refused {
        tally.fail(scenario, "undisturbed", &format!("unexpected refusal: {}", reasons.join("; ")), None);
    } else if !reasons.iter().any(|text| text.contains(scenario.refusal)) {
        let text = format!("expected a refusal with `{}`, found: {}", scenario.refusal, reasons.join("; "));
        tally.fail(scenario, "undisturbed", &text, None);
    } else if !is_unchanged {
        tally.fail(scenario, "undisturbed", "the plan was refused, but the world has changed", None);
    }
}

fn sweep(scenario: &Scenario, scenario_index: usize, tally: &Tally, sample_interval: u64) {
    let world = scenario.world.fork();
    let before = world.state_summary();
    let changes = world.change_count();
    let plan = match scenario.job().plan(&world, 1) {
        Ok(plan) => plan,
        Err(refusals) => {
            let is_unchanged = world.state_summary() == before && world.change_count() == changes;
            check_refusal(scenario, tally, &refusals, is_unchanged);
            return;
        }
    };
    if scenario.refused {
        tally.fail(scenario, "undisturbed", "expected a refusal, found a plan", None);
        return;
    }

    // Regenerated descriptions have no titles, phases or downtime, but must otherwise be the same.
    let mut expected = plan.clone();
    expected.steps.iter_mut().for_each(|step| step.title = None);
    for hook in &mut expected.hooks {
        hook.is_untrusted = true;
        hook.all_steps_mut().for_each(|step| step.title = None);
    }
    (expected.summary.phases, expected.summary.downtime) = (Vec::new(), None);
    if plan.regenerate_descriptions() != Ok(expected) {
        tally.fail(scenario, "undisturbed", "the plan differs after its descriptions are regenerated", None);
    }

    if plan.steps.iter().any(|step| step.outage.is_some()) {
        scenario.world.allow_quorum_loss();
        world.allow_quorum_loss();
    }

    let journal = MemoryJournal::default();
    let first_change = world.change_count() + 1;
    let confirmation = auto_confirm(&plan);
    let (result, mismatches, checkpoints) = run_observed(&world, &confirmation, &journal);
    tally.cases.fetch_add(1, Ordering::Relaxed);
    let changes = first_change..world.change_count() + 1;
    world.advance(SETTLE_TIME);

    let mut violations = world.check_final_state(RunStatus::Done, scenario.kept_overrides);
    violations.extend(mismatches);
    violations.extend(monitor::find_unexpected_warnings(scenario, &world, &plan, &journal));
    violations.extend((scenario.check_end)(&world));
    violations.extend(find_early_releases(&plan));
    violations.extend(hooks::find_violations(&journal));
    violations.extend(offline_backup::find_early_restart_timers(&plan));
    if !is_done(result.as_ref()) {
        violations.push(format!("{result:?}"));
    }
    if !violations.is_empty() {
        tally.fail(scenario, "undisturbed", &violations.join("; "), Some(&journal));
        return;
    }

    let sweep = Sweep {
        scenario,
        scenario_index,
        plan: &plan,
        confirmation: &confirmation,
        expected_state: world.state_summary(),
        journal,
        checkpoints,
        changes,
        tally,
        sample_interval,
        sample_counter: Cell::new(
            u64::try_from(scenario.to_string().bytes().map(usize::from).sum::<usize>()).unwrap_or(0),
        ),
    };

    sweep.check_checkpoint_replay();
    sweep.check_repeated_kills();
    sweep.check_repeated_kills_with_host_faults();
    sweep.check_repeated_faults();
    sweep.check_single_kills();
    sweep.check_stopped_members_restart();
    sweep.check_control_planes_restart();
    sweep.check_ctrl_c();
    sweep.check_declined_prompts();
    sweep.check_kills_during_changes();
    sweep.check_adoptions();
    sweep.check_adoptions_from_live_process();
    sweep.check_single_faults();
    sweep.check_single_kills_with_host_faults();
    sweep.check_returning_members();
    sweep.check_ignored_changes(&world.step_changes_since(first_change));
}

/// Finds the holds that a step releases before their own release step.
fn find_early_releases(plan: &Plan) -> Vec<String> {
    let mut found = Vec::new();
    for hold in plan.holds() {
        let acquire = &plan.steps[hold.acquire];
        let release = &plan.steps[hold.release];
        for inside in &plan.steps[hold.acquire + 1..hold.release] {
            let is_release_call = |call: &PlannedCall| {
                let is_same_call =
                    |released: &PlannedCall| released.host == call.host && released.action == call.action;
                release.calls.iter().any(is_same_call)
            };
            if inside.calls.iter().any(is_release_call) {
                found.push(format!("{} releases the hold that {} acquires", inside.path, acquire.path));
            }
        }
    }
    found
}
