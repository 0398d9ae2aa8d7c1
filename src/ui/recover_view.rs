//! Renders the recovery options and data directories of a cluster, as text and JSON.

mod hosts;
mod menu;

use serde_json::{Value, json};

pub use self::menu::{Listing, checking, menu_rows, nothing_to_recover, question, render};
use super::Ui;
use crate::cluster::host::ClusterConfig;
use crate::op::CallError;
use crate::op::copy::DataDirState;
use crate::procedures::health::verdict::{ClusterVerdict, Quorum};
use crate::procedures::recovery::planner::{Choices, Findings};

fn state(copy: &DataDirState) -> &'static str {
    if !copy.there {
        "empty"
    } else if copy.intact() {
        "intact"
    } else {
        "damaged"
    }
}

fn copy_document((host, copy): &(String, Result<DataDirState, CallError>)) -> Value {
    let read = copy.as_ref().ok();
    let data = read.filter(|copy| copy.there);
    let lines = |pick: fn(&DataDirState) -> &Vec<String>| read.map_or(&[][..], |copy| pick(copy).as_slice());
    json!({
        "host": host,
        "state": read.map_or("unreachable", state),
        "member_id": data.map(|copy| copy.member),
        "cluster_id": data.map(|copy| copy.cluster),
        "part": data.map(|copy| copy.part),
        "running": read.map(|copy| copy.running),
        "fenced": read.map(|copy| copy.fenced),
        "data_dir": read.map(|copy| &copy.data_dir),
        "term": data.map(|copy| copy.term),
        "commit": data.map(|copy| copy.commit),
        "consistent_index": data.map(|copy| copy.consistent_index),
        "last_term": data.map(|copy| copy.last_term),
        "last_index": data.map(|copy| copy.last_index),
        "uncommitted": data.map(DataDirState::uncommitted),
        "revision": data.map(|copy| copy.revision),
        "db_size": data.map(|copy| copy.db_size),
        "v2_data": data.map(|copy| copy.v2_data),
        "alarms": lines(|copy| &copy.alarms),
        "damage": lines(|copy| &copy.damage),
        "notes": lines(|copy| &copy.notes),
        "cause": copy.as_ref().err().map(|error| &error.message),
    })
}

/// The document of `recover -o json`. `better`: an action of the operator that is better than all choices.
pub fn json(
    ui: &Ui,
    cluster: &ClusterConfig,
    (verdict, quorum): (ClusterVerdict, Quorum),
    found: &Findings,
    choices: &Choices,
) {
    ui.json(&json!({
        "schema": "etcdops/recover/v1",
        "cluster": cluster.name,
        "verdict": verdict,
        "quorum": quorum,
        "copies": found.copies.iter().map(copy_document).collect::<Vec<_>>(),
        "choices": choices.all,
        "recommended": choices.recommended.map(|at| &choices.all[at].method),
        "recommended_command": choices.preferred().map(|choice| &choice.command),
        "full": choices.full,
        "better": choices.better,
    }));
}
