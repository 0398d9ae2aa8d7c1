//! The report as one page: no script, no other file, no request.

use minijinja::HtmlEscape;

use super::rows::CallRow;
use super::{OutcomeBadge, ReportPart, TextSpan, split_code_spans};
use crate::base::duration::format_elapsed;
use crate::base::printable::escape_controls;

const STYLE: &str = include_str!("style.css");

/// Text between tags and in attributes.
fn escape_html(text: &str) -> String {
    HtmlEscape(&escape_controls(text)).to_string()
}

/// Escapes the text, and marks words in backticks as code.
fn render_prose(text: &str) -> String {
    let mut out = String::new();
    for span in split_code_spans(text) {
        match span {
            TextSpan::Prose(prose) => out.push_str(&escape_html(prose)),
            TextSpan::Code(code) => out.push_str(&format!("<code>{}</code>", escape_html(code))),
        }
    }
    out
}

pub(super) fn render_page(title: &str, outcome: &OutcomeBadge, parts: &[ReportPart]) -> String {
    let title = escape_html(title);
    let class = if outcome.is_good { "good" } else { "bad" };
    let mut out = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n<title>{title}</title>\n\
         <style>\n{STYLE}</style>\n</head>\n<body>\n<h1>{title} <span class=\"{class}\">{}</span></h1>\n",
        escape_html(outcome.label)
    );
    out.extend(parts.iter().map(render_part));
    out.push_str("</body>\n</html>\n");
    out
}

fn render_part(part: &ReportPart) -> String {
    match part {
        ReportPart::Heading(text) => format!("<h2>{}</h2>\n", escape_html(text)),
        ReportPart::Subheading(text) => format!("<h3>{}</h3>\n", render_prose(text)),
        ReportPart::Text(text) => format!("<p>{}</p>\n", render_prose(text)),
        ReportPart::Facts(facts) => {
            let rows = facts.iter();
            let rows: String = rows
                .map(|(name, value)| format!("<dt>{}</dt><dd>{}</dd>\n", escape_html(name), escape_html(value)))
                .collect();
            format!("<dl>\n{rows}</dl>\n")
        }
        ReportPart::List(items) | ReportPart::Numbered(items) => {
            let tag = if matches!(part, ReportPart::List(_)) { "ul" } else { "ol" };
            let items: String = items.iter().map(|item| format!("<li>{}</li>\n", render_prose(item))).collect();
            format!("<{tag}>\n{items}</{tag}>\n")
        }
        ReportPart::Table(head, rows) => {
            let head: String = head.iter().map(|name| format!("<th>{}</th>", escape_html(name))).collect();
            let rows = rows.iter().map(|row| {
                let cells: String = row.iter().map(|cell| format!("<td>{}</td>", render_prose(cell))).collect();
                format!("<tr>{cells}</tr>\n")
            });
            let rows: String = rows.collect();
            format!("<table>\n<thead><tr>{head}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n")
        }
        ReportPart::Steps(calls) => {
            let rows: String = calls.iter().map(render_call_row).collect();
            format!(
                "<table class=\"steps\">\n<thead><tr><th>Step</th><th>Action</th><th>Started</th><th>Duration</th>\
                 <th class=\"time\">Timeline</th></tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n"
            )
        }
        ReportPart::Verbatim(text) => format!("<pre>{}</pre>\n", escape_html(text)),
    }
}

fn render_call_row(call: &CallRow) -> String {
    let class = if call.is_good() { "good" } else { "bad" };
    let output = call.output();
    let output = if output.is_empty() {
        String::new()
    } else {
        format!("<div class=\"output\">{}</div>", render_prose(&output))
    };
    let attempts = if call.attempts > 1 { format!(", {} attempts", call.attempts) } else { String::new() };
    let host =
        call.host_unless_in_description().map_or_else(String::new, |host| format!(" <b>{}</b>", escape_html(host)));
    format!(
        "<tr><td>{}</td><td>{}{host} <span class=\"{class}\">{}{attempts}</span>{output}</td><td>{}</td><td>{}</td>\
         <td class=\"time\"><i class=\"{class}\" style=\"margin-left:{:.1}%;width:{:.1}%\"></i></td></tr>\n",
        call.number,
        render_prose(&call.description),
        call.outcome(),
        call.began.strftime("%H:%M:%S"),
        format_elapsed(call.took),
        call.bar.offset,
        call.bar.width
    )
}
