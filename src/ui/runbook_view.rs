//! Runbooks and the reference of their actions and conditions, for people.

use serde::Serialize;

use super::table::{Cell, Column, Table};
use super::{Ui, text};
use crate::engine::runbook::catalogue::{CatalogueEntry, RunbookOrigin};
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::reference::ReferencePage;
use crate::engine::runbook::types::{Parameter, Runbook};

/// One row of `runbooks list`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RunbookRow {
    pub name: String,
    /// `built in`, or the file.
    pub from: String,
    pub built_in: bool,
    /// It replaces a built-in one.
    pub shadows: bool,
    /// With placeholders for its expressions, such as `Restart etcd on HOSTS`; none for a broken one.
    pub title: Option<String>,
    pub parameters: Vec<String>,
}

impl RunbookRow {
    pub fn of(entry: &CatalogueEntry) -> Self {
        let runbook = entry.document.as_ref().ok().map(|document| &document.runbook);
        Self {
            name: entry.name.clone(),
            from: entry.origin.to_string(),
            built_in: entry.origin == RunbookOrigin::Embedded,
            shadows: entry.shadows,
            title: runbook.map(|runbook| short(&runbook.title)),
            parameters: runbook.map(|runbook| runbook.parameters.keys().cloned().collect()).unwrap_or_default(),
        }
    }
}

/// The text with each expression shortened to one word: `${{ host.name }}` becomes `HOST`. Of a choice of texts the last one, the usual one,
/// stays.
pub fn short(text: &str) -> String {
    let mut found = String::new();
    let mut rest = text;
    while let Some(open) = rest.find("${{") {
        let Some(length) = rest[open..].find("}}") else { break };
        found.push_str(&rest[..open]);
        let inner = rest[open + 3..open + length].trim();
        let root = inner.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
        match inner.strip_suffix('\'').and_then(|rest| rest.rsplit('\'').next()) {
            Some(text) if root.is_empty() => found.push_str(text),
            _ => found.push_str(&root.to_uppercase()),
        }
        rest = &rest[open + length + 2..];
    }
    found + rest
}

/// Joins the lines of each paragraph; lists and indented lines stay as they are.
fn flowing(text: &str) -> String {
    let mut whole = String::new();
    for line in text.trim().lines() {
        let begins = line.is_empty() || line.starts_with([' ', '-', '*']);
        whole.push_str(if whole.is_empty() {
            ""
        } else if begins || whole.ends_with('\n') {
            "\n"
        } else {
            " "
        });
        whole.push_str(line);
    }
    whole
}

impl Ui {
    /// All runbooks, one per line.
    pub fn runbooks(&self, rows: &[RunbookRow]) {
        if self.is_json() {
            self.json(&serde_json::json!({"schema": "etcdops/runbooks/v1", "runbooks": rows}));
            return;
        }
        let mut table = Table::new([Column::Name("RUNBOOK"), Column::Name("FROM"), Column::Prose("DOES")]);
        for row in rows {
            let does =
                row.title.clone().unwrap_or_else(|| "cannot be read: `etcdops runbooks check` shows why".to_owned());
            let from = match (row.built_in, row.shadows) {
                (true, _) => "built in",
                (false, false) => "yours",
                (false, true) => "yours, before the built-in one",
            };
            table.row([Cell::new(&row.name), Cell::new(from), Cell::new(does)]);
        }
        self.data(&table.render(self.paint(), self.screen.data_columns));
    }

    /// One runbook: what it is for, what it takes, then its text.
    pub fn runbook(&self, entry: &CatalogueEntry, runbook: &Runbook) {
        if self.is_json() {
            self.json(&serde_json::json!({
                "schema": "etcdops/runbook/v1",
                "name": entry.name,
                "from": entry.origin.to_string(),
                "built_in": entry.origin == RunbookOrigin::Embedded,
                "title": runbook.title,
                "description": runbook.description,
                "parameters": runbook.parameters,
                "text": entry.source.text,
            }));
            return;
        }
        let width = self.screen.talk_width();
        self.say(&text::wrap("", &format!("{} ({})", entry.name, entry.origin), width));
        self.say(&text::wrap("  ", &flowing(&runbook.description), width));
        for (name, parameter) in &runbook.parameters {
            let given = if is_part(&entry.name) { format!("  {name}: … ") } else { format!("  --set {name}=… ") };
            self.say(&text::wrap(&given, &parameter_words(parameter), width));
        }
        self.data(entry.source.text.trim_end());
    }

    /// Pages of the reference.
    pub fn reference(&self, pages: &[ReferencePage]) {
        if self.is_json() {
            self.json(&serde_json::json!({"schema": "etcdops/reference/v1", "pages": pages}));
            return;
        }
        let width = self.screen.data_width().min(100);
        let texts: Vec<String> = pages.iter().map(|page| self.page(page, width)).collect();
        self.data(&texts.join("\n\n"));
    }

    fn page(&self, page: &ReferencePage, width: usize) -> String {
        let paint = self.paint();
        let mut lines = vec![format!("{}  {}", paint.bold(page.name), page.sort)];
        lines.push(text::wrap("  ", &page.doc, width));
        if page.on_hosts {
            lines.push("  Is done on hosts: the step needs `hosts:`.".to_owned());
        }
        if page.holds {
            lines.push("  Allowed under `hold:`.".to_owned());
        }
        for parameter in &page.parameters {
            // A length of time without a text of its own is described by its type.
            let takes = if parameter.doc.starts_with(&parameter.takes) { "" } else { parameter.takes.as_str() };
            let words = [
                takes,
                if parameter.required { "required" } else { "" },
                if parameter.late { "may be known late" } else { "" },
            ];
            let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
            let said = if words.is_empty() { String::new() } else { format!("{}. ", words.join(", ")) };
            lines.push(text::wrap("    ", &format!("{}: {said}{}", parameter.name, parameter.doc), width));
        }
        if !page.output.is_empty() {
            lines.push("  Output:".to_owned());
        }
        for field in &page.output {
            lines.push(text::wrap("    ", &format!("{}: {}. {}", field.name, field.gives, field.doc), width));
        }
        lines.join("\n")
    }
}

fn parameter_words(parameter: &Parameter) -> String {
    let mut said = parameter.kind.word();
    if parameter.many {
        said.push_str(", several separated by commas");
    }
    match &parameter.default {
        Some(serde_json::Value::String(text)) => said.push_str(&format!(", default {text}")),
        Some(default) => said.push_str(&format!(", default {default}")),
        None => said.push_str(", required"),
    }
    if !parameter.help.is_empty() {
        said.push_str(&format!(". {}", parameter.help));
    }
    said
}

#[cfg(test)]
mod tests {
    use super::short;

    #[test]
    fn titles_are_short() {
        assert_eq!(short("Restart etcd on ${{ hosts | map(attribute='name') }}, now"), "Restart etcd on HOSTS, now");
        assert_eq!(short("Add ${{ host.name }} to ${{ cluster.name }}"), "Add HOST to CLUSTER");
        assert_eq!(short("${{ 'Down' if down else 'Up' }} to ${{ version }}"), "Up to VERSION");
        assert_eq!(short("never closed ${{ x"), "never closed ${{ x");
    }
}
