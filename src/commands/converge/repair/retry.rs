//! Closes the repairs that ended before their first change, so that the next pass of any bastion tries again.

use super::Pass;
use crate::base::id::RunId;
use crate::cluster::runs::summary::{REPAIR_RUNBOOK, RunOutcome, RunSummary};
use crate::engine::run::operator::is_process_alive;
use crate::engine::run::summary::has_started_changes;
use crate::session::runs::LocalRuns;
use crate::session::runs::abandon;
use crate::session::runs::adopt::{self, AdoptedRun};
use crate::session::{Exit, Failure};

/// Abandons this account's repairs that have changed nothing. Returns their IDs.
pub(super) async fn close_unchanged_repairs(pass: Pass<'_>) -> Vec<RunId> {
    let runs = LocalRuns::read_known(pass.context, &pass.settings.cluster);

    let mut closed = Vec::new();
    for run in runs.unfinished().filter(|run| is_ended_repair(&run.summary)) {
        let id = &run.summary.run;
        match close_if_unchanged(pass, id).await {
            Ok(true) => closed.push(id.clone()),
            Ok(false) => {}
            // The run stays unfinished, which the pass and `health` report.
            Err(failure) => pass.context.ui.detail(&format!("Cannot abandon run {id}: {}", failure.one_line())),
        }
    }
    closed
}

fn is_ended_repair(run: &RunSummary) -> bool {
    if run.runbook != REPAIR_RUNBOOK {
        return false;
    }

    match run.progress.ended {
        Some(outcome) => outcome != RunOutcome::Refused,
        None => is_process_alive(&run.operator) == Some(false),
    }
}

async fn close_if_unchanged(pass: Pass<'_>, id: &RunId) -> Result<bool, Failure> {
    let stored = pass.context.runs().load(id).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    if has_started_changes(&stored.plan, &stored.state) {
        return Ok(false);
    }

    let run = AdoptedRun::from_local(stored);
    adopt::refuse_if_continued_elsewhere(&run, pass.transport).await?;
    Box::pin(abandon::close_run(pass.context, pass.settings, &run, &[], pass.transport)).await?;
    Ok(true)
}
