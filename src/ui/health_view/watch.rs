//! One frame of `health --watch` on a terminal.

use std::time::Duration;

use jiff::Timestamp;

use super::{render_not_checked, render_overview, render_problems};
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, Problem, Severity};
use crate::procedures::health::events::Event;
use crate::procedures::health::unchecked;
use crate::procedures::health::verdict::Health;
use crate::ui::{Ui, text};

/// The number of events for which rows are reserved.
const MIN_EVENTS: usize = 3;
/// The number of events that are shown if there is space.
const MAX_EVENTS: usize = 6;

/// The result of a complete check.
pub struct Check {
    pub at: Timestamp,
    pub observed: Observed,
    pub health: Health,
    /// The title of a run that is in progress on this machine.
    pub run: Option<String>,
}

/// A check that is taking longer than expected.
pub struct Overdue {
    pub waited: Duration,
    /// The members that responded in the last check and do not now.
    pub silent: Vec<String>,
}

/// Everything that a frame shows.
pub struct Frame<'a> {
    pub cluster: &'a ClusterConfig,
    /// `None` until the first check is complete.
    pub check: Option<&'a Check>,
    pub overdue: Option<&'a Overdue>,
    pub events: &'a [Event],
}

/// The frame, fitted to the rows of the terminal: the first problems and the latest events have priority.
pub fn render(ui: &Ui, frame: &Frame<'_>) -> String {
    let Some(check) = frame.check else {
        let waited = frame.overdue.map_or(0, |overdue| overdue.waited.as_secs());
        return format!("Checking {} ({waited}s). Press q to quit.", frame.cluster.name);
    };

    let paint = ui.paint();
    let columns = ui.screen.prose_width();
    let mut parts = vec![format!(
        "{}  {}\n{}\n{}",
        rfc3339(check.at),
        paint.dim("Press q to quit."),
        frame.overdue.map_or_else(String::new, |overdue| render_overdue(ui, overdue)),
        render_overview(ui, frame.cluster, &check.observed, &check.health)
    )];
    parts.extend(check.run.iter().map(|title| text::wrap("Run in progress: ", &text::escape_line(title), columns)));
    parts.extend(render_not_checked(ui, &unchecked::phrases(&check.health, &check.observed)));

    // Each part is followed by an empty row. That of the last part holds the cursor.
    let count_free_rows = |parts: &[String]| {
        ui.screen.stdout_rows.saturating_sub(parts.iter().map(|part| part.lines().count() + 1).sum())
    };
    let event_rows = if frame.events.is_empty() { 0 } else { frame.events.len().min(MIN_EVENTS) + 2 };
    let problems = render_problems(&select_problems(check), paint, columns);
    for (index, problem) in problems.iter().enumerate() {
        let left = problems.len() - index;
        let omission_rows = if left > 1 { 2 } else { 0 };
        if index > 0 && problem.lines().count() + 1 + omission_rows + event_rows > count_free_rows(&parts) {
            let command = ui.cluster_flags().adapt(&etcdops("health").into());
            parts.push(text::cut(&format!("{}: {command}", text::count(left, "more problem")), columns));
            break;
        }
        parts.push(problem.clone());
    }

    let count = count_free_rows(&parts).saturating_sub(2).min(MAX_EVENTS).min(frame.events.len());
    if count > 0 {
        let line = |event: &Event| {
            text::cut(&format!("\n{}  {}", event.at.strftime("%H:%M:%S"), text::escape_line(&event.text)), columns)
        };
        let lines: String = frame.events[frame.events.len() - count..].iter().map(line).collect();
        parts.push(format!("{}{lines}", paint.dim("Events (UTC):")));
    }

    parts.join("\n\n")
}

fn render_overdue(ui: &Ui, overdue: &Overdue) -> String {
    let seconds = overdue.waited.as_secs();
    let line = if overdue.silent.is_empty() {
        ui.paint().yellow(&format!("Waiting for responses ({seconds}s). The state below may be outdated."))
    } else {
        let names = text::escape_line(&and_list(&overdue.silent));
        ui.paint().red(&format!("No response from {names} ({seconds}s). The state below is outdated."))
    };
    text::cut(&line, ui.screen.stdout_width())
}

/// While a run changes the cluster, other advice would compete with it, and intermediate memberships are expected.
fn select_problems(check: &Check) -> Vec<Problem> {
    let mut problems = check.health.problems();
    let holds_hosts = |problem: &Problem| problem.code == Code::RunUnfinished && problem.severity != Severity::Notice;
    if check.run.is_none() && !problems.iter().any(holds_hosts) {
        return problems;
    }
    if check.run.is_some() {
        let is_expected = |problem: &Problem| {
            holds_hosts(problem) || matches!(problem.code, Code::EvenVoterCount | Code::LearnerNotPromoted)
        };
        problems.retain(|problem| !is_expected(problem));
    }
    for problem in problems.iter_mut().filter(|problem| !holds_hosts(problem)) {
        problem.hint = Hint::default();
    }
    problems
}
