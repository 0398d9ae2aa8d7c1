//! The report as Markdown, for a ticket or a repository.

use super::rows::CallRow;
use super::{ReportPart, RunSummary, code_spans};
use crate::base::duration::format_elapsed;
use crate::base::printable::escape_controls;

/// Text on one line in which nothing has a meaning for Markdown or HTML.
fn literal(text: &str) -> String {
    let mut out = String::new();
    for letter in escape_controls(text).replace('\n', " / ").chars() {
        match letter {
            '<' => out.push_str("&lt;"),
            '&' => out.push_str("&amp;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '#' | '>' => out.extend(['\\', letter]),
            other => out.push(other),
        }
    }
    out
}

/// The same, but words in backticks stay code unless they could end a table cell or start a tag.
fn escaped(text: &str) -> String {
    let is_safe = |code: &str| !code.is_empty() && !code.contains(['|', '<', '\\', '\n', '[']);
    let parts = code_spans(text).into_iter();
    parts
        .map(
            |(part, is_code)| {
                if is_code && is_safe(part) { format!("`{}`", escape_controls(part)) } else { literal(part) }
            },
        )
        .collect()
}

pub(super) fn page(title: &str, outcome: &RunSummary, parts: &[ReportPart]) -> String {
    let mut out = format!("# {}: {}\n", escaped(title), escaped(outcome.label));
    for part in parts {
        out.push('\n');
        write(&mut out, part);
    }
    out
}

fn write(out: &mut String, part: &ReportPart) {
    match part {
        ReportPart::Heading(text) => out.push_str(&format!("## {text}\n")),
        ReportPart::Subheading(text) => out.push_str(&format!("### {}\n", escaped(text))),
        ReportPart::Text(text) => out.push_str(&format!("{}\n", escaped(text))),
        ReportPart::Facts(facts) => {
            out.extend(facts.iter().map(|(name, value)| format!("- {name}: {}\n", escaped(value))));
        }
        ReportPart::List(items) => out.extend(items.iter().map(|item| format!("- {}\n", escaped(item)))),
        ReportPart::Numbered(items) => {
            out.extend(items.iter().zip(1..).map(|(item, number)| format!("{number}. {}\n", escaped(item))));
        }
        ReportPart::Table(head, rows) => table(out, head, rows),
        ReportPart::Steps(calls) => {
            let rows: Vec<Vec<String>> = calls.iter().map(row).collect();
            table(out, &["Step", "Action", "Result", "Output", "Started", "Duration"], &rows);
        }
        // No line of the text can end the block.
        ReportPart::Verbatim(text) => out.extend(text.lines().map(|line| format!("    {}\n", escape_controls(line)))),
    }
}

fn table(out: &mut String, head: &[&str], rows: &[Vec<String>]) {
    out.push_str(&format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len())));
    for row in rows {
        let cells: Vec<String> = row.iter().map(|cell| escaped(cell)).collect();
        out.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
}

fn row(call: &CallRow) -> Vec<String> {
    let host = call.unnamed_host().map_or_else(String::new, |host| format!(" ({host})"));
    vec![
        call.number.to_string(),
        format!("{}{host}", call.what),
        call.outcome().to_owned(),
        call.output(),
        call.began.strftime("%H:%M:%S").to_string(),
        format_elapsed(call.took),
    ]
}
