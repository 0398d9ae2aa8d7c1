//! Compares the plans of the built-in runbooks with recordings, so that a rewrite cannot change what a runbook does.
//!
//! The tests only plan. They read `runbooks/` and `recorded_plans/scenarios/` when they run, so a change of YAML needs
//! no new build.
//!
//! | Directory in `recorded_plans/` | Content |
//! |---|---|
//! | `scenarios` | Scenarios that are only planned, for the branches that the sweep does not reach |
//! | `plans` | The plans of those scenarios, and of each variant of the sweep on its typical cluster |
//! | `hints` | The hints of the refused scenarios, and of runs that fail |
//! | `full_sweep` | Digests of each variant on every version and size |
//!
//! | Variable | Effect |
//! |---|---|
//! | `ETCDOPS_RUNBOOKS=defrag,stop` | Plans only the scenarios of these runbooks |
//! | `ETCDOPS_PLANS_DIR=DIR` | Writes every plan in full to `DIR`. Compare two such directories to explain a digest |
//! | `ETCDOPS_BLESS=1` | Rewrites the recordings, after an intended change of a plan |
//!
//! A step that has no recorded title may get one. Any other difference fails.

mod branches;
mod hints;
mod recording;
mod reply_edits;
mod runbooks;
mod scenario;
mod setup;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use super::safety::scenarios::Clusters;
use crate::repo::docs::top;
use crate::repo::generated::is_current;
use recording::Recording;
use runbooks::Runbooks;
use scenario::PlanScenario;

const HINT: &str = "To see the plans, set ETCDOPS_PLANS_DIR=DIR. If the change is intended, run: \
                    ETCDOPS_BLESS=1 cargo test --test main recorded_plans";

#[test]
fn built_in_runbooks_give_the_recorded_plans() {
    let runbooks = Runbooks::from_source_tree();
    let mut differences = Vec::new();

    for (name, scenarios) in group_by_runbook(scenario::build_recorded()) {
        let plans: Vec<Recording> = scenarios.iter().map(|scenario| record_plan(scenario, &runbooks)).collect();
        let path = recording_path("plans", &name);
        if !is_current(&path, &recording::format_file(&plans)) {
            let recorded = recording::parse_file(&fs::read_to_string(&path).unwrap_or_default());
            differences.extend(recording::list_differences(&recorded, &plans));
        }
    }
    assert_no_differences(&differences);
}

/// Each scenario is recorded as one line, with the digest of its plan.
#[test]
fn full_sweep_gives_the_recorded_plans() {
    let runbooks = Runbooks::from_source_tree();
    let mut differences = Vec::new();

    for (name, scenarios) in group_by_runbook(scenario::build_from_sweep(Clusters::All)) {
        let mut text = String::new();
        for scenario in &scenarios {
            text += &format!("{} {}\n", record_plan(scenario, &runbooks).digest(), scenario.title);
        }

        let path = recording_path("full_sweep", &name);
        if !is_current(&path, &text) {
            let recorded = fs::read_to_string(&path).unwrap_or_default();
            let lines = recording::diff_lines(recorded.lines(), text.lines());
            differences.push(format!("full_sweep/{name}.txt:\n{lines}"));
        }
    }
    assert_no_differences(&differences);
}

fn record_plan(scenario: &PlanScenario, runbooks: &Runbooks) -> Recording {
    let recording = Recording::new(&scenario.title, &scenario.plan(runbooks));

    if let Some(directory) = std::env::var_os("ETCDOPS_PLANS_DIR") {
        let directory = PathBuf::from(directory);
        fs::create_dir_all(&directory).unwrap();
        let text = recording::format_file(std::slice::from_ref(&recording));
        fs::write(directory.join(scenario.title.replace(['/', ' '], "_")), text).unwrap();
    }
    recording
}

fn group_by_runbook(scenarios: Vec<PlanScenario>) -> BTreeMap<String, Vec<PlanScenario>> {
    let mut groups: BTreeMap<String, Vec<PlanScenario>> = BTreeMap::new();
    for scenario in scenarios {
        groups.entry(scenario.runbook.clone()).or_default().push(scenario);
    }
    assert!(!groups.is_empty(), "no scenario matches ETCDOPS_RUNBOOKS");
    groups
}

fn data_dir() -> PathBuf {
    top().join("tests/sim/recorded_plans")
}

fn recording_path(directory: &str, runbook: &str) -> PathBuf {
    data_dir().join(directory).join(format!("{}.txt", runbook.replace('/', "-")))
}

fn assert_no_differences(differences: &[String]) {
    assert!(differences.is_empty(), "- recorded, + planned\n\n{}\n{HINT}", differences.join("\n"));
}
