//! Runbooks and the reference of their actions and conditions, for people.

use serde::Serialize;

use super::table::{Cell, Column, Table};
use super::{Ui, text};
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::engine::runbook::catalogue::{CatalogueEntry, RunbookOrigin};
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::reference::ReferencePage;
use crate::engine::runbook::topics::Topic;
use crate::engine::runbook::types::{Parameter, Runbook};

/// One row of `runbooks list`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RunbookRow {
    pub name: String,
    /// `built in`, or the file.
    pub from: String,
    pub built_in: bool,
    /// It is in the directory of `runbooks:`.
    pub team: bool,
    /// It replaces a built-in one or the team's.
    pub shadows: bool,
    /// A later release may change or remove it.
    pub internal: bool,
    /// The table shows it without `-v`.
    pub listed: bool,
    /// With placeholders for its expressions, such as `Restart etcd on HOSTS`; none for a broken one.
    pub title: Option<String>,
    pub parameters: Vec<String>,
}

impl RunbookRow {
    pub fn of(entry: &CatalogueEntry) -> Self {
        let runbook = entry.document().ok().map(|document| &document.runbook);
        Self {
            name: entry.name.clone(),
            from: entry.origin.to_string(),
            built_in: entry.origin == RunbookOrigin::Embedded,
            team: entry.is_from_team(),
            shadows: entry.override_note().is_some(),
            internal: entry.is_internal(),
            listed: entry.is_listed(),
            title: runbook.map(|runbook| replace_expressions(&runbook.title)),
            parameters: runbook.map_or_default(|runbook| runbook.parameters.keys().cloned().collect()),
        }
    }

    fn describe_source(&self) -> String {
        if self.built_in {
            return mark_internal("built-in", self.internal);
        }
        let owner = if self.team { "team" } else { "user" };
        if self.shadows { format!("{owner} (override)") } else { owner.to_owned() }
    }
}

/// Appends `(internal)` to the name of something internal.
fn mark_internal(name: &str, is_internal: bool) -> String {
    if is_internal { format!("{name} (internal)") } else { name.to_owned() }
}

/// Replaces each variable with a placeholder, such as `HOST` for `${{ host.name }}`. A conditional shows its `else` branch.
pub fn replace_expressions(text: &str) -> String {
    let mut found = String::new();
    let mut rest = text;
    while let Some(open) = rest.find("${{") {
        let Some(length) = rest[open..].find("}}") else { break };
        found.push_str(&rest[..open]);
        let inner = rest[open + 3..open + length].trim();
        for operand in inner.rsplit(" else ").next().unwrap_or(inner).split(" ~ ") {
            let variable = operand.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
            match operand.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) {
                Some(literal) => found.push_str(literal),
                None => found.push_str(&variable.to_uppercase()),
            }
        }
        rest = &rest[open + length + 2..];
    }
    found + rest
}

/// Joins the lines of each paragraph; lists and indented lines stay as they are.
fn reflow_paragraphs(text: &str) -> String {
    let mut whole = String::new();
    for line in text.trim().lines() {
        let starts_new_line = line.is_empty() || line.starts_with([' ', '-', '*']);
        whole.push_str(if whole.is_empty() {
            ""
        } else if starts_new_line || whole.ends_with('\n') {
            "\n"
        } else {
            " "
        });
        whole.push_str(line);
    }
    whole
}

impl Ui {
    /// One runbook per line. Those that only other runbooks and commands use need `-v`.
    pub fn print_runbook_list(&self, rows: &[RunbookRow]) {
        if self.is_json() {
            self.json(&serde_json::json!({"schema": "etcdops/runbooks/v1", "runbooks": rows}));
            return;
        }
        let mut table = Table::new([Column::Name("RUNBOOK"), Column::Name("SOURCE"), Column::Prose("TITLE")]);
        for row in rows.iter().filter(|row| row.listed || self.options.verbose > 0) {
            let title = row.title.clone().unwrap_or_else(|| "invalid, see `etcdops runbooks check`".to_owned());
            table.row([Cell::new(&row.name), Cell::new(row.describe_source()), Cell::new(title)]);
        }
        self.data(&table.render(self.paint(), self.screen.stdout_columns));
    }

    /// One runbook: what it is for, what it takes, then its text.
    pub fn print_runbook(&self, entry: &CatalogueEntry, runbook: &Runbook) {
        if self.is_json() {
            let internal_parameters: Vec<&String> =
                runbook.parameters.keys().filter(|name| entry.is_internal_parameter(name)).collect();
            self.json(&serde_json::json!({
                "schema": "etcdops/runbook/v1",
                "name": entry.name,
                "from": entry.origin.to_string(),
                "built_in": entry.origin == RunbookOrigin::Embedded,
                "team": entry.is_from_team(),
                "internal": entry.is_internal(),
                "title": runbook.title,
                "description": runbook.description,
                "parameters": runbook.parameters,
                "internal_parameters": internal_parameters,
                "text": entry.source.text,
            }));
            return;
        }

        let width = self.screen.stderr_width();
        let internal = if entry.is_internal() { ", internal" } else { "" };
        self.info(&text::wrap("", &format!("{} ({}{internal})", entry.name, entry.origin), width));
        self.info(&text::wrap("  ", &reflow_paragraphs(&runbook.description), width));

        let mut parameters: Vec<(&String, &Parameter)> = runbook.parameters.iter().collect();
        parameters.stable_sort_by_key(|(name, _)| entry.is_internal_parameter(name));
        for (name, parameter) in parameters {
            let given = if is_part(&entry.name) { format!("  {name}: … ") } else { format!("  --set {name}=… ") };
            // The heading of an internal runbook covers its parameters.
            let mark = if entry.is_internal_parameter(name) && !entry.is_internal() { "(internal) " } else { "" };
            self.info(&text::wrap(&given, &format!("{mark}{}", describe_parameter(parameter)), width));
        }

        self.data(entry.source.text.trim_end());
    }

    /// Entries of the reference, optionally after an index of their names.
    pub fn print_reference(&self, topics: &[Topic], pages: &[ReferencePage], with_index: bool) {
        if self.is_json() {
            self.json(&serde_json::json!({"schema": "etcdops/reference/v1", "pages": pages, "topics": topics}));
            return;
        }
        let width = self.screen.stdout_width().min(100);
        let mut texts = Vec::new();
        if with_index {
            texts.push(render_index(topics, pages, width));
        }
        let (internal, public): (Vec<_>, Vec<_>) = pages.iter().partition(|page| page.internal);
        texts.extend(public.iter().map(|page| self.render_reference_page(page, width)));
        texts.extend(topics.iter().map(|topic| self.render_topic(topic, width)));
        texts.extend(internal.iter().map(|page| self.render_reference_page(page, width)));
        self.data(&texts.join("\n\n"));
    }

    fn render_topic(&self, topic: &Topic, width: usize) -> String {
        let mut lines =
            vec![format!("{}  {}", self.paint().bold(topic.name), topic.sort), text::wrap("  ", &topic.doc, width)];
        for entry in &topic.entries {
            let gives = entry.gives.map_or_default(|gives| format!("{gives}. "));
            let name = mark_internal(&entry.name, entry.internal);
            lines.push(render_item(&name, &format!("{gives}{}", entry.doc), width));
        }
        lines.join("\n")
    }

    fn render_reference_page(&self, page: &ReferencePage, width: usize) -> String {
        let heading = format!("{}  {}", self.paint().bold(page.name), mark_internal(page.sort, page.internal));
        let mut lines = vec![heading, text::wrap("  ", &page.doc, width)];
        lines.extend(page.usage().iter().map(|note| format!("  {note}")));
        if let Some(example) = page.example {
            lines.push("  Example:".to_owned());
            lines.extend(example.lines().map(|line| format!("    {line}")));
        }

        // The heading of an internal page covers its parameters and outputs.
        if !page.parameters.is_empty() {
            lines.push("  Parameters:".to_owned());
        }
        for parameter in &page.parameters {
            let name = mark_internal(&parameter.name, parameter.internal && !page.internal);
            lines.push(render_item(&name, &format!("{}. {}", parameter.signature(), parameter.doc), width));
        }
        if !page.output.is_empty() {
            lines.push("  Output:".to_owned());
        }
        for field in &page.output {
            let name = mark_internal(field.name, field.internal && !page.internal);
            lines.push(render_item(&name, &format!("{}. {}", field.gives, field.doc), width));
        }
        lines.join("\n")
    }
}

/// One entry of a list, with a hanging indent.
fn render_item(name: &str, doc: &str, width: usize) -> String {
    let wrapped = text::wrap("      ", &format!("{name}: {doc}"), width);
    format!("    {}", wrapped.trim_start())
}

fn render_index(topics: &[Topic], pages: &[ReferencePage], width: usize) -> String {
    let pages = pages.iter().map(|page| (if page.internal { "internal" } else { page.sort }, page.name));
    let all = topics.iter().map(|topic| (topic.sort, topic.name)).chain(pages);
    let groups = [
        ("action", "Actions:     "),
        ("condition", "Conditions:  "),
        ("language", "Language:    "),
        ("variable", "Variables:   "),
        ("type", "Types:       "),
        ("internal", "Internal:    "),
    ];
    let lines = groups.map(|(group, heading)| {
        let names: Vec<&str> = all.clone().filter(|(sort, _)| *sort == group).map(|(_, name)| name).collect();
        text::wrap(heading, &names.join(", "), width)
    });
    let show = etcdops("runbooks reference").placeholder("NAME");
    format!("Show one entry with: {show}\nInternal names can change in any release.\n\n{}", lines.join("\n"))
}

fn describe_parameter(parameter: &Parameter) -> String {
    let mut message = parameter.kind.name();
    if parameter.many {
        message.push_str(", comma-separated list");
    }
    match &parameter.default {
        Some(serde_json::Value::String(text)) => message.push_str(&format!(", default {text}")),
        Some(default) => message.push_str(&format!(", default {default}")),
        None => message.push_str(", required"),
    }
    if !parameter.help.is_empty() {
        message.push_str(&format!(". {}", parameter.help));
    }
    message
}

#[cfg(test)]
mod tests {
    use super::replace_expressions;

    #[test]
    fn expressions_in_a_title_become_placeholders() {
        assert_eq!(
            replace_expressions("Restart etcd on ${{ hosts | map(attribute='name') }}, now"),
            "Restart etcd on HOSTS, now"
        );
        assert_eq!(replace_expressions("Add ${{ host.name }} to ${{ cluster.name }}"), "Add HOST to CLUSTER");
        assert_eq!(replace_expressions("${{ 'Down' if down else 'Up' }} to ${{ version }}"), "Up to VERSION");
        assert_eq!(replace_expressions("never closed ${{ x"), "never closed ${{ x");
    }
}
