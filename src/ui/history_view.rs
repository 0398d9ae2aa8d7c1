//! The output of `history`.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::table::{Column, Table};
use super::{Ui, text};
use crate::base::clock::rfc3339;
use crate::base::hint::{Command, Hint};
use crate::base::humanize::{and_list, format_count, format_thousands};
use crate::base::printable::{escape_invalid_utf8, escape_key};
use crate::procedures::keys::command::{RevertFlags, revert, selecting};
use crate::procedures::keys::history::{History, HistoryQuery, Row, Scope, State};

const SCHEMA: &str = "etcdops/history/v1";

/// The result of a search in one backup.
pub struct HistoryView<'a> {
    pub backup: &'a str,
    pub query: &'a HistoryQuery<'a>,
    pub history: &'a History,
    /// If the selected key is nowhere in the backup, the most similar keys.
    pub similar: Option<&'a [Vec<u8>]>,
    /// A backup whose history begins earlier.
    pub older: Option<&'a str>,
    pub now: Timestamp,
}

impl HistoryView<'_> {
    pub fn show(&self, ui: &Ui) {
        if ui.is_json() {
            ui.json(&self.build_document(ui));
            return;
        }

        if self.history.rows.is_empty() {
            self.show_empty_result(ui);
        } else {
            ui.data(&self.build_table().render(ui.paint(), ui.screen.stdout_columns));
            self.show_undo_commands(ui);
        }

        for row in self.history.rows.iter().filter(|row| row.partial) {
            let name = row.subject.as_ref().map_or_else(|| describe_scope(row), |subject| subject.name.clone());
            ui.warn(&format!(
                "the deletion of {name} began in compacted history. A complete undo needs an older backup."
            ));
        }

        self.show_omissions(ui);
        let oldest = *self.query.revisions.start();
        if oldest > 1 {
            ui.info(&format!("\nThe history before revision {oldest} has been compacted."));
        }
        if let Some(older) = self.older {
            ui.hint(Hint::when("for earlier changes", self.build_search_command(older, &[])));
        }
    }

    fn show_empty_result(&self, ui: &Ui) {
        let oldest = self.query.revisions.start();
        let newest = self.query.revisions.end();
        let Some((key, similar)) = self.query.selection.key.as_ref().zip(self.similar) else {
            let other = if self.history.hidden > 0 { "unusual " } else { "" };
            ui.data(&format!("No {other}deletions or overwrites found between revisions {oldest} and {newest}."));
            return;
        };
        ui.data(&format!("{key} did not exist between revisions {oldest} and {newest}."));
        for key in similar {
            ui.hint(format!("did you mean `{}`?", escape_key(key)));
        }
    }

    fn show_undo_commands(&self, ui: &Ui) {
        let rows = &self.history.rows;
        for (index, row) in rows.iter().enumerate() {
            let heading = match (index, rows.len(), row.is_written_since) {
                (0, 1, false) => "\nTo undo it:\n",
                (0, 1, true) => "\nTo undo it and discard the later writes:\n",
                (0, _, false) => "\nTo undo the first:\n",
                (0, _, true) => "\nTo undo the first and discard the later writes:\n",
                (1, ..) => "\nTo undo the others, in the order of the table:\n",
                _ => "",
            };
            let command = ui.cluster_flags().adapt(&self.build_undo_command(row).into()).to_string();
            ui.data(&format!("{heading}{}", render_undo_command(&command, ui.screen.stdout_columns)));
        }
    }

    fn show_omissions(&self, ui: &Ui) {
        let History { omitted, hidden, .. } = *self.history;
        let mut parts = Vec::new();
        if omitted > 0 {
            parts.push(format_count(omitted, "more change", "more changes"));
        }
        if hidden > 0 {
            parts.push(format_count(hidden, "routine or undone change", "routine or undone changes"));
        }

        if !parts.is_empty() {
            ui.info(&format!("\nNot shown: {}.", and_list(&parts)));
            let flags: &[&str] = if omitted > 0 { &["--rows", "100"] } else { &["--all"] };
            ui.hint(Hint::when("to list more", self.build_search_command(self.backup, flags)));
        }
    }

    /// The same search in this backup.
    fn build_search_command(&self, backup: &str, flags: &[&str]) -> Command {
        selecting("history", self.query.selection, flags.iter().chain(&["--backup", backup]))
    }

    fn build_table(&self) -> Table {
        let mut table = Table::new([Column::Name("REVISION"), Column::Name("TIME (UTC)"), Column::Prose("CHANGE")]);
        for row in &self.history.rows {
            let Row { first, last, .. } = row;
            table.row([
                if first == last { first.to_string() } else { format!("{first}-{last}") },
                row.time.map_or_else(String::new, |time| self.format_time(time, row.has_exact_time)),
                format!("{}{}", describe_change(row), describe_state(row)),
            ]);
        }
        table
    }

    fn format_time(&self, time: Timestamp, is_exact: bool) -> String {
        let day = |time: Timestamp| time.strftime("%F").to_string();
        let format = match (day(time) == day(self.now), is_exact) {
            (true, true) => "%T",
            (true, false) => "~%T",
            (false, true) => "%b %d %T",
            (false, false) => "~%b %d %R",
        };
        time.strftime(format).to_string()
    }

    fn build_undo_command(&self, row: &Row) -> Command {
        let flags = RevertFlags { leased: row.leased, overwrite: row.is_written_since, ..RevertFlags::default() };
        revert(self.query.selection, self.backup, row.first, flags)
    }

    fn build_document(&self, ui: &Ui) -> Value {
        json!({
            "schema": SCHEMA,
            "backup": self.backup,
            "oldest_revision": self.query.revisions.start(),
            "revision": self.query.revisions.end(),
            "changes": self.history.rows.iter().map(|row| self.build_change_document(ui, row)).collect::<Vec<_>>(),
            "omitted": self.history.omitted + self.history.hidden,
            "older_backup": self.older,
        })
    }

    fn build_change_document(&self, ui: &Ui, row: &Row) -> Value {
        let (key, prefix, namespace) = match &row.scope {
            Scope::Key(key) => (Some(escape_invalid_utf8(key)), None, None),
            Scope::Prefix(prefix) => (None, Some(escape_invalid_utf8(prefix)), None),
            Scope::Namespace(name) => (None, None, Some(name)),
        };
        let undo = ui.cluster_flags().adapt(&self.build_undo_command(row).into()).commands().next().map(Command::argv);

        json!({
            "kind": row.kind(),
            "description": describe_change(row),
            "state": row.state,
            "routine": row.is_routine,
            "keys": row.keys(),
            "first_revision": row.first,
            "last_revision": row.last,
            "approximate_time": row.time.map(rfc3339),
            "time": row.time.filter(|_| row.has_exact_time),
            "key": key,
            "prefix": prefix,
            "namespace": namespace,
            "leased": row.leased,
            "partial": row.partial,
            "undo_revision": row.first.saturating_sub(1).max(*self.query.revisions.start()),
            "undo": undo,
        })
    }
}

/// An undo command, continued on a second line if the terminal is too narrow.
fn render_undo_command(command: &str, columns: Option<usize>) -> String {
    let line = format!("  {}", text::escape_line(command));
    let is_too_wide = columns.is_some_and(|columns| text::width(&line) > columns);
    match line.rsplit_once(" --change ") {
        // A quote would belong to a key or a path.
        Some((keys, source)) if is_too_wide && !source.contains('\'') => format!("{keys} \\\n    --change {source}"),
        _ => line,
    }
}

/// `deleted deployment shop/web and 6 dependents`, `overwrote 20 keys under /app/`
fn describe_change(row: &Row) -> String {
    if let Some(subject) = &row.subject {
        let mut objects = vec![subject.name.clone()];
        if subject.others > 0 {
            objects.push(format_count(subject.others, "other object", "other objects"));
        }
        if subject.dependents > 0 {
            objects.push(format_count(subject.dependents, "dependent", "dependents"));
        }
        return format!("{} {}", if row.deleted > 0 { "deleted" } else { "changed" }, and_list(&objects));
    }

    let counts = [("deleted", row.deleted), ("overwrote", row.overwritten), ("created", row.created)];
    let part = |(verb, count): (&str, u64)| match row.keys() {
        1 => verb.to_owned(),
        _ => format!("{verb} {}", format_thousands(count)),
    };
    let parts: Vec<String> = counts.into_iter().filter(|(_, count)| *count > 0).map(part).collect();
    format!("{} {}", and_list(&parts), describe_scope(row))
}

fn describe_scope(row: &Row) -> String {
    match &row.scope {
        Scope::Prefix(prefix) if prefix.is_empty() => "keys".to_owned(),
        Scope::Prefix(prefix) => format!("keys under {}", escape_key(prefix)),
        Scope::Key(key) => format!("key {}", escape_key(key)),
        Scope::Namespace(name) => format!("keys in namespace {}", escape_key(name.as_bytes())),
    }
}

fn describe_state(row: &Row) -> &'static str {
    match row.state {
        State::Undone => " (undone)",
        State::Undo => " (an undo)",
        State::Superseded => " (written since)",
        State::Open if row.leased => " (leased)",
        State::Open if row.is_routine => " (routine)",
        State::Open => "",
    }
}
