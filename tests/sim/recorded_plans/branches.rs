//! Checks that the recorded plans cover each `when` both ways, and each `for_each` with at least one item.
//!
//! The runbooks are planned with markers around those steps. A marker is a line of `plan.diff`, which affects nothing
//! else in a plan. `one_sided.yaml` has the exceptions.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use etcdops::engine::runbook::types::Step;
use serde_json::json;

use super::recording::diff_lines;
use super::runbooks::Runbooks;
use super::scenario;

const BEFORE: &str = "before ";
const TAKEN: &str = "taken ";
const AFTER: &str = "after ";

/// What the plans have shown of one `when` or `for_each`.
#[derive(Default)]
struct Coverage {
    is_taken: bool,
    is_skipped: bool,
}

#[test]
fn the_recorded_plans_cover_every_branch() {
    assert!(scenario::read_selection().is_none(), "this test needs all scenarios, so unset ETCDOPS_RUNBOOKS");

    let mut runbooks = Runbooks::from_source_tree();
    let mut branches = BTreeMap::new();
    for (name, runbook) in &mut runbooks.by_name {
        runbook.steps = add_markers(name, &runbook.steps, &mut branches);
    }

    for scenario in scenario::build_recorded() {
        if let Ok(plan) = scenario.plan(&runbooks) {
            read_markers(plan.summary.diff, &mut branches);
        }
    }

    let text = fs::read_to_string(super::data_dir().join("one_sided.yaml")).unwrap();
    let by_reason: BTreeMap<String, Vec<String>> = serde_yaml::from_str(&text).unwrap();
    let expected: BTreeSet<String> = by_reason.into_values().flatten().collect();
    let found: BTreeSet<String> = branches.iter().filter_map(|(name, seen)| describe_gap(name, seen)).collect();
    assert!(
        found == expected,
        "- in one_sided.yaml, + found among {} branches\n\n{}\nAdd a scenario for each new line.",
        branches.len(),
        diff_lines(expected.iter(), found.iter())
    );
}

fn describe_gap(branch: &str, seen: &Coverage) -> Option<String> {
    let is_loop = branch.ends_with("for_each");
    let gap = match (seen.is_taken, seen.is_skipped) {
        (true, true) => return None,
        (true, false) if is_loop => return None,
        (true, false) => "is always true",
        (false, true) if is_loop => "is always empty",
        (false, true) => "is always false",
        (false, false) => "is never reached",
    };
    Some(format!("{branch} {gap}"))
}

/// Returns the steps with their markers, and adds their branches to `branches`.
fn add_markers(runbook: &str, steps: &[Step], branches: &mut BTreeMap<String, Coverage>) -> Vec<Step> {
    let mut marked = Vec::new();
    for step in steps {
        let mut body = Vec::new();
        if step.when.is_some() {
            let branch = format!("{runbook} {} when", step.id);
            let taken = Step { when: step.when.clone(), hosts: step.hosts.clone(), ..create_marker(TAKEN, &branch) };
            body.extend([create_marker(BEFORE, &branch), taken, create_marker(AFTER, &branch)]);
            branches.insert(branch, Coverage::default());
        }
        body.push(Step { for_each: None, steps: add_markers(runbook, &step.steps, branches), ..step.clone() });

        if step.for_each.is_none() {
            marked.extend(body);
            continue;
        }

        // A `when` is evaluated for each item, after the steps of the earlier items, so its markers go inside the loop.
        let branch = format!("{runbook} {} for_each", step.id);
        body.insert(0, create_marker(TAKEN, &branch));
        let repeated = Step {
            id: step.id.clone(),
            for_each: step.for_each.clone(),
            item: step.item.clone(),
            steps: body,
            ..Step::default()
        };
        marked.extend([create_marker(BEFORE, &branch), repeated, create_marker(AFTER, &branch)]);
        branches.insert(branch, Coverage::default());
    }
    marked
}

fn create_marker(kind: &str, branch: &str) -> Step {
    let action = BTreeMap::from([("plan.diff".to_owned(), json!({ "lines": [format!("{kind}{branch}")] }))]);
    Step { id: "marker".to_owned(), action: Some(action), ..Step::default() }
}

fn read_markers(mut lines: Vec<String>, branches: &mut BTreeMap<String, Coverage>) {
    // A marker is repeated for each host of its group.
    lines.dedup();

    for (line, next) in lines.iter().zip(lines.iter().skip(1)) {
        let Some(branch) = line.strip_prefix(BEFORE) else { continue };
        let Some(seen) = branches.get_mut(branch) else { continue };
        if next.starts_with(TAKEN) {
            seen.is_taken = true;
        } else {
            seen.is_skipped = true;
        }
    }
}
