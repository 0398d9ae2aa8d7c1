//! What `config check` has found, and how it is printed.

use serde::Serialize;
use serde_json::json;

use crate::session::settings::Settings;
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};
use crate::ui::{Ui, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum CheckVerdict {
    Ok,
    Warning,
    Wrong,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// A host, or `here`.
    pub(super) place: String,
    pub(super) what: &'static str,
    pub(super) verdict: CheckVerdict,
    pub(super) text: String,
    /// The right line below `hosts:` of the inventory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) line: Option<String>,
    /// The file has a line for this host, whose place it takes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) replaces: bool,
    /// Commands or advice that are too long for the table, and are printed below it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) repair: Option<String>,
}

pub(super) fn finding(place: &str, what: &'static str, verdict: CheckVerdict, text: impl Into<String>) -> Finding {
    Finding { place: place.to_owned(), what, verdict, text: text.into(), line: None, replaces: false, repair: None }
}

/// A problem that several hosts share is spelled out only for the first.
fn describe_finding(one: &Finding, earlier: &[Finding]) -> String {
    if one.verdict == CheckVerdict::Ok {
        return one.text.clone();
    }

    let is_same = |other: &&Finding| other.place != one.place && other.what == one.what && other.text == one.text;
    match earlier.iter().find(is_same) {
        Some(first) => format!("same as {}", first.place),
        None => one.text.clone(),
    }
}

/// Prints the table, and below it the lines for the inventory.
pub(super) fn print(ui: &Ui, settings: &Settings, found: &[Finding]) {
    if ui.is_json() {
        ui.json(&json!({
            "schema": "etcdops/config-check/v1",
            "cluster": settings.cluster.name,
            "ok": found.iter().all(|one| one.verdict != CheckVerdict::Wrong),
            "findings": found,
        }));
        return;
    }

    let mut table =
        Table::new([Column::Name("HOST"), Column::Name("CHECK"), Column::Name("STATUS"), Column::Prose("DETAIL")]);
    for (index, one) in found.iter().enumerate() {
        let (word, tone) = match one.verdict {
            CheckVerdict::Ok => ("ok", Tone::Good),
            CheckVerdict::Warning => ("warning", Tone::Warning),
            CheckVerdict::Wrong => ("error", Tone::Bad),
        };
        let host = if one.place == "here" { "(local)" } else { &one.place };
        let detail = describe_finding(one, &found[..index]);
        table.row([Cell::new(host), Cell::new(one.what), Cell::toned(word, tone), Cell::new(detail)]);
    }
    ui.data(&table.render(ui.paint(), ui.screen.stdout_columns));

    for repair in found.iter().filter_map(|one| one.repair.as_deref()) {
        ui.data(&format!("\n{}", text::wrap("", repair, ui.screen.prose_width())));
    }

    for (replaces, what) in [(false, "Add"), (true, "Replace")] {
        let lines = found.iter().filter(|one| one.replaces == replaces).filter_map(|one| one.line.as_ref());
        let lines: Vec<String> = lines.map(|line| format!("      {line}")).collect();
        if !lines.is_empty() {
            ui.data(&format!(
                "\n{what} these entries under `hosts:` of cluster {}:\n\n{}",
                settings.cluster.name,
                lines.join("\n")
            ));
        }
    }
}
