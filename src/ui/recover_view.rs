//! Renders the recovery options and data directories of a cluster, as text and JSON.

mod hosts;
mod menu;

use serde_json::{Value, json};

pub use self::menu::{
    Listing, choose_question, describe_check_start, describe_nothing_to_recover, list_menu_rows, render,
};
use super::Ui;
use super::health_view::changes;
use crate::cluster::description::Difference;
use crate::cluster::host::ClusterConfig;
use crate::findings::problem::Problem;
use crate::op::CallError;
use crate::op::data_dir::DataDirState;
use crate::procedures::health::verdict::Health;
use crate::procedures::recovery::planner::{Choices, Findings};

/// The differences share the screen with the hosts and the menu.
const MAX_LINES_OF_CHANGES: usize = 3;

pub fn print_changes(ui: &Ui, differences: &[Difference]) {
    if !ui.is_json()
        && let Some(text) = changes::render(ui, differences, MAX_LINES_OF_CHANGES)
    {
        ui.info(&text);
    }
}

fn describe_state(data_dir: &DataDirState) -> &'static str {
    if !data_dir.has_data {
        "empty"
    } else if data_dir.is_intact() {
        "intact"
    } else {
        "damaged"
    }
}

fn build_data_dir_document((host, data_dir): &(String, Result<DataDirState, CallError>)) -> Value {
    let read = data_dir.as_ref().ok();
    let data = read.filter(|data_dir| data_dir.has_data);
    let lines = |pick: fn(&DataDirState) -> &Vec<String>| read.map_or(&[][..], |data_dir| pick(data_dir).as_slice());

    json!({
        "host": host,
        "state": read.map_or("unreachable", describe_state),
        "member_id": data.map(|data_dir| data_dir.member),
        "cluster_id": data.map(|data_dir| data_dir.cluster),
        "part": data.map(|data_dir| data_dir.role),
        "running": read.map(|data_dir| data_dir.running),
        "fenced": read.map(|data_dir| data_dir.fenced),
        "data_dir": read.map(|data_dir| &data_dir.data_dir),
        "term": data.map(|data_dir| data_dir.term),
        "commit": data.map(|data_dir| data_dir.commit),
        "consistent_index": data.map(|data_dir| data_dir.consistent_index),
        "last_term": data.map(|data_dir| data_dir.last_term),
        "last_index": data.map(|data_dir| data_dir.last_index),
        "uncommitted": data.map(DataDirState::uncommitted),
        "revision": data.map(|data_dir| data_dir.revision),
        "db_size": data.map(|data_dir| data_dir.db_size),
        "v2_data": data.map(|data_dir| data_dir.v2_data),
        "alarms": read.map_or_default(DataDirState::alarms_after_replay),
        "damage": lines(|data_dir| &data_dir.damage),
        "notes": lines(|data_dir| &data_dir.notes),
        "cause": data_dir.as_ref().err().map(|error| &error.message),
    })
}

/// The document of `recover -o json`. Its key `better` is an action of the operator that is better than all choices.
pub fn print_json(
    ui: &Ui,
    cluster: &ClusterConfig,
    health: &Health,
    found: &Findings,
    choices: &Choices,
    first_problem: Option<&Problem>,
    differences: &[Difference],
) {
    let with_flags = |problem: &Problem| Problem { hint: ui.cluster_flags().adapt(&problem.hint), ..problem.clone() };
    let recommended = choices.recommended.filter(|_| choices.repair.is_none());
    ui.json(&json!({
        "schema": "etcdops/recover/v1",
        "cluster": cluster.name,
        "verdict": health.verdict,
        "quorum": health.quorum,
        "problem": first_problem.map(with_flags),
        "differences": changes::build_documents(differences),
        "copies": found.data_dirs.iter().map(build_data_dir_document).collect::<Vec<_>>(),
        "choices": choices.all,
        "recommended": recommended.map(|at| &choices.all[at].method),
        "recommended_command": choices.preferred().map(|choice| choice.command.to_string()),
        "full": choices.full,
        "better": choices.better.as_ref().map(ToString::to_string),
    }));
}
