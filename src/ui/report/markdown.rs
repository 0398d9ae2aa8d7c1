//! The report as Markdown, for a ticket or a repository.

use super::rows::CallRow;
use super::{OutcomeBadge, ReportPart, TextSpan, split_code_spans};
use crate::base::duration::format_elapsed;
use crate::base::printable::escape_controls;

/// Text on one line in which nothing has a meaning for Markdown or HTML.
fn escape_markdown(text: &str) -> String {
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

/// Escapes the text, but words in backticks stay code unless they could end a table cell or start a tag.
fn render_prose(text: &str) -> String {
    let is_safe = |code: &str| !code.is_empty() && !code.contains(['|', '<', '\\', '\n', '[']);
    let spans = split_code_spans(text).into_iter().map(|span| match span {
        TextSpan::Code(code) if is_safe(code) => format!("`{}`", escape_controls(code)),
        TextSpan::Code(part) | TextSpan::Prose(part) => escape_markdown(part),
    });
    spans.collect()
}

pub(super) fn render_page(title: &str, outcome: &OutcomeBadge, parts: &[ReportPart]) -> String {
    let mut out = format!("# {}: {}\n", render_prose(title), render_prose(outcome.label));
    for part in parts {
        out.push('\n');
        write_part(&mut out, part);
    }
    out
}

fn write_part(out: &mut String, part: &ReportPart) {
    match part {
        ReportPart::Heading(text) => out.push_str(&format!("## {text}\n")),
        ReportPart::Subheading(text) => out.push_str(&format!("### {}\n", render_prose(text))),
        ReportPart::Text(text) => out.push_str(&format!("{}\n", render_prose(text))),
        ReportPart::Facts(facts) => {
            out.extend(facts.iter().map(|(name, value)| format!("- {name}: {}\n", render_prose(value))));
        }
        ReportPart::List(items) => out.extend(items.iter().map(|item| format!("- {}\n", render_prose(item)))),
        ReportPart::Numbered(items) => {
            out.extend(items.iter().zip(1..).map(|(item, number)| format!("{number}. {}\n", render_prose(item))));
        }
        ReportPart::Table(head, rows) => write_table(out, head, rows),
        ReportPart::Steps(calls) => {
            let rows: Vec<Vec<String>> = calls.iter().map(build_call_row).collect();
            write_table(out, &["Step", "Action", "Result", "Output", "Started", "Duration"], &rows);
        }
        // No line of the text can end the block.
        ReportPart::Verbatim(text) => out.extend(text.lines().map(|line| format!("    {}\n", escape_controls(line)))),
    }
}

fn write_table(out: &mut String, head: &[&str], rows: &[Vec<String>]) {
    out.push_str(&format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len())));
    for row in rows {
        let cells: Vec<String> = row.iter().map(|cell| render_prose(cell)).collect();
        out.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
}

fn build_call_row(call: &CallRow) -> Vec<String> {
    let host = call.host_unless_in_description().map_or_else(String::new, |host| format!(" ({host})"));
    vec![
        call.number.to_string(),
        format!("{}{host}", call.description),
        call.outcome().to_owned(),
        call.output(),
        call.began.strftime("%H:%M:%S").to_string(),
        format_elapsed(call.took),
    ]
}
