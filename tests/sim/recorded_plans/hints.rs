//! Compares the hints of refused plans and failed runs with a recording, so that a rewrite cannot change the next step.
//!
//! Each distinct hint is recorded once. `>` marks a line of the step, `|` a line of an alternative, `$` a command of
//! the step, and `!` the command that can run at once.

use std::collections::{BTreeSet, HashSet};
use std::fs;

use etcdops::base::hint::Hint;
use etcdops::engine::plan::types::Plan;

use super::runbooks::Runbooks;
use super::scenario::{self, PlanScenario};
use super::{assert_no_differences, data_dir, recording};
use crate::repo::generated::is_current;
use crate::sim::safety::harness::{
    Interruption, MemoryJournal, auto_confirm, continue_run, restore_checkpoint, run_observed,
};
use crate::sim::safety::scenarios::Clusters;
use crate::world::{InjectedFault, When};

/// The changes of a run get these faults in turn.
const FAULTS: [(When, InjectedFault); 7] = [
    (When::Before, InjectedFault::Refused),
    (When::Before, InjectedFault::Ignored),
    (When::After, InjectedFault::HostDies(None)),
    (When::Before, InjectedFault::DiskFull(None)),
    (When::Before, InjectedFault::OtherVoterDies(None)),
    (When::Before, InjectedFault::SudoRefused(None)),
    (When::Before, InjectedFault::OtherOperator(None)),
];

#[test]
fn refused_plans_give_the_recorded_hints() {
    let runbooks = Runbooks::from_source_tree();
    let scenarios = scenario::build_recorded();

    let refusals = scenarios.iter().filter_map(|scenario| scenario.plan(&runbooks).err()).flatten();
    compare("refused", refusals.filter_map(|refusal| refusal.hint));
}

#[test]
fn failed_runs_give_the_recorded_hints() {
    let runbooks = Runbooks::from_source_tree();
    let mut covered = HashSet::new();
    let mut hints = Vec::new();

    for scenario in scenario::build_from_sweep(Clusters::Typical) {
        if !covered.contains(&scenario.runbook)
            && let Ok(plan) = scenario.plan(&runbooks)
        {
            hints.extend(fail_at_each_change(&scenario, &plan));
            covered.insert(scenario.runbook);
        }
    }
    compare("failed", hints.into_iter());
}

fn fail_at_each_change(scenario: &PlanScenario, plan: &Plan) -> Vec<Hint> {
    scenario.world.allow_quorum_loss();
    let (undisturbed, journal) = (scenario.world.fork(), MemoryJournal::default());
    let confirmation = auto_confirm(plan);
    let (_, _, checkpoints) = run_observed(&undisturbed, &confirmation, &journal);

    let changes = undisturbed.step_changes_since(scenario.world.change_count() + 1);
    let mut hints = Vec::new();
    for (change, (when, fault)) in changes.into_iter().zip(FAULTS.into_iter().cycle()) {
        let (world, journal) =
            restore_checkpoint(&checkpoints, &scenario.world, &journal, |_, checkpoint| checkpoint.changes < change);
        world.inject(change, when, fault);

        let result = continue_run(&world, &confirmation, &journal, Interruption::None);
        hints.extend(result.map(|result| result.hint).filter(|hint| !hint.is_empty()));
    }
    hints
}

fn compare(name: &str, hints: impl Iterator<Item = Hint>) {
    let distinct: BTreeSet<String> = hints.map(|hint| format_hint(&hint)).collect();
    let text = Vec::from_iter(distinct).join("\n");

    let path = data_dir().join("hints").join(format!("{name}.txt"));
    if scenario::read_selection().is_none() && !is_current(&path, &text) {
        let recorded = fs::read_to_string(&path).unwrap_or_default();
        assert_no_differences(&[recording::diff_lines(recorded.lines(), text.lines())]);
    }
}

fn format_hint(hint: &Hint) -> String {
    let split = hint.split_next_step();
    let mut lines = Vec::new();

    lines.extend(split.step.to_string().lines().map(|line| format!("> {line}\n")));
    lines.extend(split.alternatives.to_string().lines().map(|line| format!("| {line}\n")));
    lines.extend(split.step.steps().map(|command| format!("$ {}\n", command.name_and_args().join(" "))));
    lines.extend(split.step.command_to_run_now().map(|command| format!("! {}\n", command.name_and_args().join(" "))));
    lines.concat()
}
