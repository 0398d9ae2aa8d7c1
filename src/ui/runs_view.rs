//! Runs for people and as JSON, one row each.

use serde::{Deserialize, Serialize};

use super::paint::Tone;
use super::table::{Cell, Column, Table};
use crate::base::clock::rfc3339;
use crate::cluster::runs::summary::{Operator, RunOutcome, RunSummary};
use crate::engine::run::operator;
use crate::engine::run::state::State;
use crate::engine::run::store::{Store, StoreError, StoredRun};

/// The state of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunStanding {
    Done,
    /// Done, but a temporary change was not reverted.
    DoneUncleanly,
    Failed,
    InDoubt,
    Stopped,
    Refused,
    Abandoned,
    /// Its process is running on this machine.
    Running,
    /// Its process is gone, and its record has no end.
    Crashed,
    /// It has no end, and its process is on another machine.
    Elsewhere,
    /// Its record cannot be read.
    #[default]
    Unreadable,
}

impl RunStanding {
    /// Whether `resume` can continue the run.
    pub fn is_resumable(self) -> bool {
        matches!(
            self,
            Self::Failed | Self::InDoubt | Self::Stopped | Self::Crashed | Self::Elsewhere | Self::DoneUncleanly
        )
    }

    pub(super) const fn from_outcome(outcome: RunOutcome) -> Self {
        match outcome {
            RunOutcome::Done => Self::Done,
            RunOutcome::DoneUncleanly => Self::DoneUncleanly,
            RunOutcome::Failed => Self::Failed,
            RunOutcome::InDoubt => Self::InDoubt,
            RunOutcome::Stopped => Self::Stopped,
            RunOutcome::Refused => Self::Refused,
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::DoneUncleanly => "cleanup failed",
            Self::Failed => "failed",
            Self::InDoubt => "in doubt",
            Self::Stopped => "stopped",
            Self::Refused => "refused",
            Self::Abandoned => "abandoned",
            Self::Running => "running",
            Self::Crashed => "crashed",
            Self::Elsewhere => "unknown",
            Self::Unreadable => "unreadable",
        }
    }

    pub(super) fn tone(self) -> Tone {
        match self {
            Self::Done => Tone::Good,
            Self::DoneUncleanly | Self::Stopped | Self::Elsewhere => Tone::Warning,
            Self::Failed | Self::InDoubt | Self::Crashed | Self::Unreadable => Tone::Bad,
            Self::Refused | Self::Abandoned => Tone::Faint,
            Self::Running => Tone::Strong,
        }
    }
}

/// One run in the list. Its optional fields are `None` if the record cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRow {
    pub id: String,
    pub state: RunStanding,
    pub resumable: bool,
    pub cluster: Option<String>,
    pub runbook: Option<String>,
    pub title: Option<String>,
    /// RFC 3339.
    pub began: Option<String>,
    /// RFC 3339, of the last record.
    pub last: Option<String>,
    pub by: Option<String>,
    pub steps: Option<usize>,
    pub steps_done: Option<usize>,
    /// The remaining holds on the hosts.
    pub left: Vec<String>,
    /// Data and files that it has put on hosts, or aside there, and not removed.
    #[serde(default)]
    pub data: Vec<String>,
    /// Why the record cannot be read.
    pub problem: Option<String>,
    /// The host whose record this is. `None`: it is the record of this account.
    pub from: Option<String>,
}

/// The row of a run that could be read.
pub fn build_row(stored: &StoredRun) -> RunRow {
    build_row_from_summary(&stored.summary())
}

pub fn build_row_from_summary(summary: &RunSummary) -> RunRow {
    let progress = &summary.progress;
    let state = classify_run(progress.abandoned, progress.ended, Some(&summary.operator));
    RunRow {
        id: summary.run.to_string(),
        state,
        resumable: state.is_resumable(),
        cluster: Some(summary.cluster.clone()),
        runbook: Some(summary.runbook.clone()),
        title: Some(summary.title.clone()),
        began: Some(rfc3339(summary.began)),
        last: Some(rfc3339(summary.last)),
        by: Some(summary.operator.who.clone()),
        steps: Some(progress.steps),
        steps_done: Some(progress.steps_done),
        left: progress.left.clone(),
        data: progress.data.clone(),
        problem: None,
        from: None,
    }
}

/// The runs of one cluster or of all on this machine, newest first.
///
/// # Errors
/// The directory of runs cannot be read.
pub fn list_rows(store: &Store, cluster: Option<&str>) -> Result<Vec<RunRow>, StoreError> {
    let rows = store.summaries(cluster)?.into_iter().map(|(run, summary)| match summary {
        Ok(summary) => build_row_from_summary(&summary),
        Err(error) => build_unreadable_row(run.as_str(), &error.to_string()),
    });
    Ok(rows.collect())
}

/// The row of a run whose record cannot be read: it must not be missing from the list.
pub fn build_unreadable_row(id: &str, problem: &str) -> RunRow {
    RunRow { id: id.to_owned(), problem: Some(problem.to_owned()), ..RunRow::default() }
}

/// The state of a run, from its record and from its process.
pub fn determine_standing(state: &State) -> RunStanding {
    classify_run(state.abandoned, state.ended, state.operator.as_ref())
}

fn classify_run(abandoned: bool, ended: Option<RunOutcome>, by: Option<&Operator>) -> RunStanding {
    if abandoned {
        return RunStanding::Abandoned;
    }
    match ended {
        Some(outcome) => RunStanding::from_outcome(outcome),
        None => match by.and_then(operator::is_process_alive) {
            Some(true) => RunStanding::Running,
            Some(false) => RunStanding::Crashed,
            None => RunStanding::Elsewhere,
        },
    }
}

/// The list for people, newest first.
pub fn build_table(rows: &[RunRow]) -> Table {
    let mut table = Table::new([
        Column::Name("RUN"),
        Column::Name("STATE"),
        Column::Name("STEPS"),
        Column::Name("CLUSTER"),
        Column::Prose("TITLE"),
        Column::Name("BY"),
    ]);

    for row in rows {
        let steps = match (row.steps_done, row.steps) {
            (Some(done), Some(all)) => format!("{done}/{all}"),
            _ => String::new(),
        };
        table.row([
            Cell::from(row.id.as_str()),
            Cell::toned(row.state.label(), row.state.tone()),
            steps.into(),
            row.cluster.clone().unwrap_or_default().into(),
            row.title.clone().or_else(|| row.problem.clone()).unwrap_or_default().into(),
            row.by.clone().unwrap_or_default().into(),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::event::Event;
    use crate::engine::run::left_behind;
    use crate::ui::paint::Paint;
    use crate::ui::sample;

    fn build_stored_run(events: Vec<Event>) -> StoredRun {
        let plan = sample::plan();
        let state = State::from_events(&plan, &events);
        StoredRun { bytes: 0, id: plan.run.clone(), plan, events, state }
    }

    #[test]
    fn failed_run_lists_its_holds() {
        let row = build_row(&build_stored_run(sample::events()));
        assert_eq!(row.state, RunStanding::Failed);
        assert!(row.resumable);
        assert_eq!((row.steps_done, row.steps), (Some(1), Some(4)));
        assert_eq!(row.left, ["etcd is stopped on etcd-2"]);
        assert_eq!(
            build_table(&[row, build_unreadable_row("2026-11-19-0900-aaaa", "line 3 is damaged")])
                .render(Paint::PLAIN, Some(100)),
            "\
RUN                   STATE       STEPS  CLUSTER    TITLE              BY
2026-11-20-1304-k3f9  failed      1/4    tools-k8s  Restart etcd-2     ada@bastion-1
2026-11-19-0900-aaaa  unreadable                    line 3 is damaged"
        );
    }

    #[test]
    fn a_run_without_an_end_on_another_machine_is_not_called_crashed() {
        let mut events = sample::events();
        events.truncate(11);
        let stored = build_stored_run(events);
        assert_eq!(determine_standing(&stored.state), RunStanding::Elsewhere);
        assert_eq!(left_behind::describe_unknown_outcomes(&stored), ["etcd-2: start etcd"]);
    }
}
