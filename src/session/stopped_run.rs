//! Reports runs that stopped midway with no active holds. They leave no marker, so only their summary shows that they
//! can be resumed.

use super::marked_runs::MarkedRun;
use crate::engine::run::other_run::{OtherRun, RunProgress};
use crate::findings::problem::{Code, Problem, notice};
use crate::observe::known_runs::KnownRuns;
use crate::procedures::health::notes::Note;

/// Reports the newest stopped run, unless it is already in `marked`.
pub(crate) fn stopped_run_problem(runs: &KnownRuns, marked: &[MarkedRun]) -> Option<Problem> {
    let (other, text) = newest_stopped_run(runs, true)?;
    (!marked.iter().any(|marked| *marked.run() == other.run)).then(|| notice(Code::RunUnfinished, text, other.hint()))
}

/// Reports a stopped run that only writes to the backup store. Other accounts cannot see it, so it is a note rather
/// than a cluster problem.
pub(crate) fn stopped_run_note(runs: &KnownRuns) -> Option<Note> {
    newest_stopped_run(runs, false).map(|(other, text)| Note { text, hint: other.hint() })
}

fn newest_stopped_run(runs: &KnownRuns, locks_hosts: bool) -> Option<(OtherRun, String)> {
    runs.unfinished().filter(|run| run.summary.locks_hosts == locks_hosts).find_map(|run| {
        let other = OtherRun::from_summary(&run.summary, run.source_host.clone());
        let text = format!("Run {} ({}) {}.", other.run, run.summary.title, other.describe_state());
        matches!(other.progress, RunProgress::Resumable | RunProgress::Unfinished(_)).then_some((other, text))
    })
}
