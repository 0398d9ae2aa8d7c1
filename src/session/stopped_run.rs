//! A run that stopped in the middle and holds nothing. It blocks no other run, so no host has its marker, and only its
//! summary shows that it can be resumed.

use super::marked_runs::MarkedRun;
use crate::engine::run::other::{OtherRun, RunProgress};
use crate::findings::problem::{Code, Problem, notice};
use crate::observe::known_runs::KnownRuns;
use crate::procedures::health::notes::Note;

/// The newest such run. `marked`: the runs that are reported because of their markers.
pub(crate) fn problem(runs: &KnownRuns, marked: &[MarkedRun]) -> Option<Problem> {
    let (other, text) = newest(runs, true)?;
    (!marked.iter().any(|marked| *marked.run() == other.run)).then(|| notice(Code::RunUnfinished, text, other.hint()))
}

/// The same for a run that only fills the backup store. Other accounts cannot know it, so it is no problem of the cluster.
pub(crate) fn note(runs: &KnownRuns) -> Option<Note> {
    newest(runs, false).map(|(other, text)| Note { text, hint: other.hint() })
}

fn newest(runs: &KnownRuns, locks_hosts: bool) -> Option<(OtherRun, String)> {
    runs.open().filter(|run| run.summary.locks_hosts == locks_hosts).find_map(|run| {
        let other = OtherRun::summarized(&run.summary, run.from.clone());
        let text = format!("Run {} ({}) {}.", other.run, run.summary.title, other.state());
        matches!(other.progress, RunProgress::Resumable | RunProgress::Unfinished(_)).then_some((other, text))
    })
}
