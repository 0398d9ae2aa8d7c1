//! A run of this machine that stopped in the middle and holds nothing. It blocks no other run, so no host has its marker, and only its record
//! shows that it can be resumed.

use super::Context;
use super::marked_runs::MarkedRun;
use crate::engine::run::other::{OtherRun, RunProgress};
use crate::engine::run::store::Store;
use crate::findings::problem::{Code, Problem, notice};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::ui::runs_view::{self, RunRow, RunStanding};

/// The newest such run of the cluster, and records that cannot be read. `marked`: runs that are reported because of their markers.
pub(crate) fn check(context: &Context, cluster: &str, marked: &[MarkedRun]) -> Vec<CheckResult> {
    let store = context.runs();
    let not_checked = |gap| CheckResult::of_cluster(Check::Runs, Outcome::NotChecked(gap));
    let rows = match runs_view::rows(&store) {
        Ok(rows) => rows,
        Err(error) => return vec![not_checked(Gap::Failed(error.to_string()))],
    };
    // The cluster of an unreadable record is unknown, so it raises no alert.
    let unreadable = rows.iter().find(|row| row.problem.is_some());
    let gap =
        unreadable.map(|row| not_checked(Gap::Unavailable(format!("the record of run {} is unreadable", row.id))));
    let found = problem(&store, &rows, cluster, marked).map(|problem| CheckResult::failed(Vec::new(), problem));
    found.into_iter().chain(gap).collect()
}

fn problem(store: &Store, rows: &[RunRow], cluster: &str, marked: &[MarkedRun]) -> Option<Problem> {
    let stored = stopped(rows, cluster).into_iter().filter_map(|row| store.load(&row.id.parse().ok()?).ok());
    let mut found = stored.map(|stored| (OtherRun::recorded(&stored), stored.plan.title));
    let (other, title) =
        found.find(|(other, _)| matches!(other.progress, RunProgress::Resumable | RunProgress::Unfinished(_)))?;
    let text = format!("Run {} ({title}) {}.", other.run, other.state());
    (!marked.iter().any(|marked| *marked.run() == other.run)).then(|| notice(Code::RunUnfinished, text, other.hint()))
}

/// The runs of the cluster that may have stopped in the middle, the newest first, as in `rows`. A later run of the same runbook, or a recovery,
/// has made up for those before it.
fn stopped<'r>(rows: &'r [RunRow], cluster: &str) -> Vec<&'r RunRow> {
    let own: Vec<&RunRow> = rows.iter().filter(|row| row.cluster.as_deref() == Some(cluster)).collect();
    let makes_up = |later: &RunRow, row: &RunRow| {
        let is_recovery = later.runbook.as_ref().is_some_and(|name| name.starts_with("recover-"));
        later.state == RunStanding::Done && (is_recovery || later.runbook == row.runbook)
    };
    let is_stopped =
        |row: &RunRow| matches!(row.state, RunStanding::Stopped | RunStanding::Failed | RunStanding::Crashed);
    let is_open = |at: usize| is_stopped(own[at]) && !own[..at].iter().any(|later| makes_up(later, own[at]));
    (0..own.len()).filter(|at| is_open(*at)).map(|at| own[at]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_open_until_another_one_has_made_up_for_it() {
        let row = |id: &str, cluster: &str, runbook: &str, state: RunStanding| RunRow {
            cluster: Some(cluster.to_owned()),
            runbook: Some(runbook.to_owned()),
            state,
            ..runs_view::unreadable(id, "")
        };
        let rows = [
            row("8", "lab", "upgrade", RunStanding::Stopped),
            row("7", "lab", "backup", RunStanding::Done),
            row("6", "lab", "backup", RunStanding::Failed),
            row("5", "prod", "upgrade", RunStanding::Failed),
            row("4", "lab", "restart", RunStanding::Crashed),
            row("3", "lab", "defrag", RunStanding::Abandoned),
            row("2", "lab", "recover-from-backup", RunStanding::Done),
            row("1", "lab", "start", RunStanding::Failed),
        ];
        let open = |cluster: &str| stopped(&rows, cluster).into_iter().map(|row| row.id.as_str()).collect::<Vec<_>>();
        assert_eq!(open("lab"), ["8", "4"]);
        assert_eq!(open("prod"), ["5"]);
    }
}
