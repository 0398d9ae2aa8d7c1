//! The result of every check: as a table for `-v`, and as JSON.

use serde_json::{Value, json};

use crate::findings::{Check, CheckResult, Gap, Outcome, Report};
use crate::procedures::health::unchecked::reports_gap;
use crate::ui::Ui;
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};

/// The results in the order of the checks.
fn list_results(report: &Report) -> impl Iterator<Item = &CheckResult> {
    let results = Check::ALL.iter().flat_map(move |check| report.of(*check));
    results.filter(|result| !matches!(&result.outcome, Outcome::Failed(problem) if reports_gap(problem.code)))
}

pub(super) fn render_table(ui: &Ui, report: &Report) -> String {
    let mut table = Table::new([Column::Name("CHECK"), Column::Name("RESULT"), Column::Prose("DETAIL")]);
    for result in list_results(report) {
        let hosts = result.hosts.join(", ");
        let (word, detail) = match &result.outcome {
            Outcome::Passed => (Cell::toned("passed", Tone::Good), hosts),
            Outcome::Failed(_) => (Cell::toned("failed", Tone::Bad), hosts),
            Outcome::NotChecked(gap) if hosts.is_empty() => (Cell::new("not checked"), gap.reason().to_owned()),
            Outcome::NotChecked(gap) => (Cell::new("not checked"), format!("{hosts} ({})", gap.reason())),
        };
        table.row([Cell::new(result.check.subject()), word, Cell::new(detail)]);
    }
    table.render(ui.paint(), ui.screen.stdout_columns)
}

pub(super) fn build_documents(report: &Report) -> Vec<Value> {
    let document = |result: &CheckResult| {
        let (word, reason, cause) = match &result.outcome {
            Outcome::Passed => ("passed", None, None),
            Outcome::Failed(problem) => ("failed", Some(problem.text.as_str()), None),
            Outcome::NotChecked(gap) => ("not-checked", Some(gap.reason()), Some(describe_cause(gap))),
        };
        json!({ "name": result.check, "result": word, "hosts": result.hosts, "reason": reason, "cause": cause })
    };
    list_results(report).map(document).collect()
}

const fn describe_cause(gap: &Gap) -> &'static str {
    match gap {
        Gap::NotRequested(_) => "not-requested",
        Gap::Unavailable(_) => "unavailable",
        Gap::Failed(_) => "error",
    }
}
