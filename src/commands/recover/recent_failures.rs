//! Recoveries of this cluster that have just failed, from the records on this machine.

use crate::engine::event::RunOutcome;
use crate::engine::run::store::Stored;
use crate::procedures::recovery::menu::{Tried, Way};
use crate::session::Context;
use crate::session::failed_starts::recent_runs;

/// The number of runs that are read, the newest first.
const MOST: usize = 12;

fn way(runbook: &str) -> Option<Way> {
    match runbook {
        "recover-start" => Some(Way::Start),
        "recover-from-survivor" => Some(Way::FromSurvivor),
        "recover-put-back" => Some(Way::PutBack),
        _ => None,
    }
}

/// The newest try of each way, if it failed and no recovery has succeeded since.
pub(super) fn recent_failures(context: &Context, cluster: &str) -> Vec<Tried> {
    let mut found: Vec<Tried> = Vec::new();
    for stored in recent_runs(context, cluster, MOST) {
        match (way(&stored.plan.runbook), stored.state.ended) {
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
