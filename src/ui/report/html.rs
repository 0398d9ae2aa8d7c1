//! The report as one page: no script, no other file, no request.

use minijinja::HtmlEscape;

use super::rows::CallRow;
use super::{ReportPart, RunSummary, code_spans};
use crate::base::duration::format_elapsed;
use crate::base::printable::escape_controls;

const STYLE: &str = include_str!("style.css");

/// Text between tags and in attributes.
fn escaped(text: &str) -> String {
    HtmlEscape(&escape_controls(text)).to_string()
}

/// The same, with words in backticks marked as code.
fn prose(text: &str) -> String {
    let mut out = String::new();
    for (part, is_code) in code_spans(text) {
        let (open, close) = if is_code { ("<code>", "</code>") } else { ("", "") };
        out.extend([open, &escaped(part), close]);
    }
    out
}

pub(super) fn page(title: &str, outcome: &RunSummary, parts: &[ReportPart]) -> String {
    let title = escaped(title);
    let class = if outcome.is_good { "good" } else { "bad" };
    let mut out = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n<title>{title}</title>\n\
         <style>\n{STYLE}</style>\n</head>\n<body>\n<h1>{title} <span class=\"{class}\">{}</span></h1>\n",
        escaped(outcome.label)
    );
    out.extend(parts.iter().map(written));
    out.push_str("</body>\n</html>\n");
    out
}

fn written(part: &ReportPart) -> String {
    match part {
        ReportPart::Heading(text) => format!("<h2>{}</h2>\n", escaped(text)),
        ReportPart::Subheading(text) => format!("<h3>{}</h3>\n", prose(text)),
        ReportPart::Text(text) => format!("<p>{}</p>\n", prose(text)),
        ReportPart::Facts(facts) => {
            let rows = facts.iter();
            let rows: String =
                rows.map(|(name, value)| format!("<dt>{}</dt><dd>{}</dd>\n", escaped(name), escaped(value))).collect();
            format!("<dl>\n{rows}</dl>\n")
        }
        ReportPart::List(items) | ReportPart::Numbered(items) => {
            let tag = if matches!(part, ReportPart::List(_)) { "ul" } else { "ol" };
            let items: String = items.iter().map(|item| format!("<li>{}</li>\n", prose(item))).collect();
            format!("<{tag}>\n{items}</{tag}>\n")
        }
        ReportPart::Table(head, rows) => {
            let head: String = head.iter().map(|name| format!("<th>{}</th>", escaped(name))).collect();
            let rows = rows.iter().map(|row| {
                let cells: String = row.iter().map(|cell| format!("<td>{}</td>", prose(cell))).collect();
                format!("<tr>{cells}</tr>\n")
            });
            let rows: String = rows.collect();
            format!("<table>\n<thead><tr>{head}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n")
        }
        ReportPart::Steps(calls) => {
            let rows: String = calls.iter().map(step).collect();
            format!(
                "<table class=\"steps\">\n<thead><tr><th>Step</th><th>Action</th><th>Started</th><th>Duration</th>\
                 <th class=\"time\">Timeline</th></tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n"
            )
        }
        ReportPart::Verbatim(text) => format!("<pre>{}</pre>\n", escaped(text)),
    }
}

fn step(call: &CallRow) -> String {
    let class = if call.is_good() { "good" } else { "bad" };
    let output = call.output();
    let output =
        if output.is_empty() { String::new() } else { format!("<div class=\"output\">{}</div>", prose(&output)) };
    let attempts = if call.attempts > 1 { format!(", {} attempts", call.attempts) } else { String::new() };
    let host = call.unnamed_host().map_or_else(String::new, |host| format!(" <b>{}</b>", escaped(host)));
    format!(
        "<tr><td>{}</td><td>{}{host} <span class=\"{class}\">{}{attempts}</span>{output}</td><td>{}</td><td>{}</td>\
         <td class=\"time\"><i class=\"{class}\" style=\"margin-left:{:.1}%;width:{:.1}%\"></i></td></tr>\n",
        call.number,
        prose(&call.what),
        call.outcome(),
        call.began.strftime("%H:%M:%S"),
        format_elapsed(call.took),
        call.bar.0,
        call.bar.1
    )
}
