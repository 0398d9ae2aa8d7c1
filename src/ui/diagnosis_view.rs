//! The output of `diagnose` for people.

use super::Ui;
use super::health_view::render_not_checked;
use super::paint::{Paint, Tone};
use super::table::{Column, Table};
use super::text;
use crate::cluster::metrics::format_milliseconds;
use crate::procedures::diagnosis::report::{Gap, Report, Row};

const HEADINGS: [&str; 6] = ["FSYNC", "COMMIT", "PEER RTT", "CPU WAIT", "CLIENT IN", "CLIENT OUT"];

fn format_figures(row: &Row) -> [Option<String>; 6] {
    let rate = |bytes: u64| format!("{}/s", text::format_bytes(bytes));
    [
        row.fsync_ms.map(format_milliseconds),
        row.commit_ms.map(format_milliseconds),
        row.peer_rtt_ms.map(format_milliseconds),
        row.cpu_wait_percent.map(|percent| format!("{percent:.0}%")),
        row.client_in_bytes_per_second.map(rate),
        row.client_out_bytes_per_second.map(rate),
    ]
}

fn render_table(report: &Report, paint: Paint, max_width: Option<usize>) -> String {
    let names = ["MEMBER", "ROLE"].map(Column::Name);
    let mut table = Table::new([&names[..], &HEADINGS.map(Column::Number)[..]].concat());
    for row in &report.members {
        let identity = [Some(row.name.clone()), row.role.map(|role| role.to_string())];
        table.row(identity.into_iter().chain(format_figures(row)).map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    table.drop_columns_to_fit(max_width, &["COMMIT", "PEER RTT", "CPU WAIT"]).render(paint, max_width)
}

/// The whole screen, without a line feed at its end.
pub fn render(ui: &Ui, report: &Report) -> String {
    let paint = ui.paint();
    let width = ui.screen.prose_width();
    let wrap_prose = |sentence: &str| text::wrap("", &text::escape_line(sentence), width);

    let mut parts = vec![wrap_prose(&format!("Sampled {} for {}s.", report.cluster, report.seconds))];
    let summaries: Vec<String> = report.findings.iter().map(|finding| wrap_prose(&finding.summary)).collect();
    parts.push(if summaries.is_empty() {
        paint.tone(Tone::Good, "Found nothing that slows the cluster down now.")
    } else {
        paint.bold(&summaries.join("\n"))
    });
    parts.push(render_table(report, paint, ui.screen.stdout_columns));

    let mut facts: Vec<String> = Vec::new();
    for finding in &report.findings {
        // With several findings, the evidence must say which one it belongs to.
        let label = if summaries.len() > 1 { format!("{}: ", finding.members.join(", ")) } else { String::new() };
        facts.extend(finding.evidence.iter().map(|evidence| wrap_prose(&format!("{label}{evidence}"))));
    }
    facts.extend(report.remarks.iter().map(|remark| wrap_prose(remark)));
    if !facts.is_empty() {
        parts.push(facts.join("\n"));
    }
    parts.extend(render_not_checked(ui, &report.not_checked.iter().map(Gap::phrase).collect::<Vec<_>>()));

    let mut steps = Vec::new();
    for (index, step) in report.next_steps.lines().enumerate() {
        steps.push(text::wrap(&format!("  {}. ", index + 1), &text::escape_line(&step.to_string()), width));
    }
    if !steps.is_empty() {
        parts.push(format!("Next steps:\n{}", steps.join("\n")));
    }

    parts.join("\n\n")
}
