//! Recoveries of this cluster that have just failed, from the records on this machine.

use serde_json::Value;

use crate::engine::event::RunOutcome;
use crate::engine::plan::types::Plan;
use crate::engine::run::store::Stored;
use crate::procedures::recovery::full::RUNBOOK;
use crate::procedures::recovery::menu::{Tried, Way};
use crate::session::Context;
use crate::session::failed_starts::recent_runs;

/// The number of runs that are read, the newest first.
const MOST: usize = 12;

fn way(plan: &Plan) -> Option<Way> {
    match (plan.runbook.as_str(), plan.parameters.get("quorum").and_then(Value::as_str)) {
        ("recover-start", _) | (RUNBOOK, Some("start")) => Some(Way::Start),
        ("recover-from-survivor", _) | (RUNBOOK, Some("survivor")) => Some(Way::FromSurvivor),
        ("recover-put-back", _) => Some(Way::PutBack),
        _ => None,
    }
}

/// The newest try of each way, if it failed and no recovery has succeeded since.
pub(super) fn recent_failures(context: &Context, cluster: &str) -> Vec<Tried> {
    let mut found: Vec<Tried> = Vec::new();
    for stored in recent_runs(context, cluster, MOST) {
        match (way(&stored.plan), stored.state.ended) {
            (_, Some(RunOutcome::Done | RunOutcome::DoneUncleanly)) => break,
            (Some(way), Some(RunOutcome::Failed | RunOutcome::InDoubt))
                if found.iter().all(|tried| tried.way != way) =>
            {
                found.push(of(way, &stored));
            }
            _ => {}
        }
    }
    found
}

fn of(way: Way, stored: &Stored) -> Tried {
    let at = stored.events.last().map(|event| event.at).unwrap_or_default();
    Tried {
        way,
        hosts: stored.plan.hosts().into_iter().map(str::to_owned).collect(),
        words: format!(
            "this failed at {}. For details, run: etcdops runs show {}",
            at.strftime("%H:%M UTC"),
            stored.id
        ),
    }
}
