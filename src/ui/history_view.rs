//! The output of `history`.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::table::{Column, Table};
use super::{Ui, text};
use crate::base::clock::rfc3339;
use crate::base::counted::{counted, grouped};
use crate::base::hint::{Command, etcdops};
use crate::etcd_files::history::{Burst, ChangeKind, History, Query, Scope};
use crate::etcd_files::keys::Selection;

const SCHEMA: &str = "etcdops/history/v1";

/// The result of a search in one backup.
pub struct HistoryView<'a> {
    pub backup: &'a str,
    pub query: &'a Query<'a>,
    pub history: &'a History,
    /// A backup whose history begins earlier.
    pub older: Option<&'a str>,
    pub now: Timestamp,
}

impl HistoryView<'_> {
    pub fn show(&self, ui: &Ui) {
        if ui.is_json() {
            ui.json(&self.json(ui));
            return;
        }
        let (oldest, newest) = (self.query.revisions.start(), self.query.revisions.end());
        let bursts = &self.history.bursts;
        if bursts.is_empty() {
            ui.data(&format!("No deletions or overwrites found between revisions {oldest} and {newest}."));
        } else {
            ui.data(&self.table().render(ui.paint(), ui.screen.data_columns));
        }
        for (index, burst) in bursts.iter().enumerate() {
            let heading = match (index, bursts.len()) {
                (0, 1) => "\nTo undo it:\n",
                (0, _) => "\nTo undo the first:\n",
                (1, _) => "\nTo undo the others, in the order of the table:\n",
                _ => "",
            };
            let command = ui.cluster_flags().add_to(&self.undo(burst).into()).to_string();
            ui.data(&format!("{heading}{}", indented(&command, ui.screen.data_columns)));
        }
        for burst in bursts.iter().filter(|burst| burst.partial) {
            ui.warn(&format!(
                "the deletion of {} began in compacted history. A complete undo needs an older backup.",
                scope(&burst.scope)
            ));
        }
        if self.history.omitted > 0 {
            let omitted = counted(self.history.omitted, "smaller or repeated change", "smaller or repeated changes");
            ui.say(&format!("\nNot shown: {omitted}."));
            ui.hint(&format!("add --prefix, --namespace or --rows to: {}", history_of(self.backup)));
        }
        if *oldest > 1 {
            ui.say(&format!("\nThe history before revision {oldest} has been compacted."));
        }
        if let Some(older) = self.older {
            ui.hint(&format!("for earlier changes: {}", history_of(older)));
        }
    }

    fn table(&self) -> Table {
        let mut table = Table::new(["REVISION", "TIME (UTC)", "CHANGES", "PREFIX"].map(Column::Name));
        let bursts = &self.history.bursts;
        let width = bursts.iter().map(|burst| grouped(burst.keys).len()).max().unwrap_or_default();
        for burst in bursts {
            let Burst { first, last, .. } = burst;
            let verb = if burst.kind == ChangeKind::Deleted { "deleted" } else { "overwritten" };
            table.row([
                if first == last { first.to_string() } else { format!("{first}-{last}") },
                burst.time.map_or_else(String::new, |time| self.time(time)),
                format!("{:>width$} {verb}{}", grouped(burst.keys), if burst.leased { " (leased)" } else { "" }),
                scope(&burst.scope),
            ]);
        }
        table
    }

    fn time(&self, time: Timestamp) -> String {
        let day = |time: Timestamp| time.strftime("%F").to_string();
        time.strftime(if day(time) == day(self.now) { "~%T" } else { "~%b %d %R" }).to_string()
    }

    fn undo(&self, burst: &Burst) -> Command {
        let Selection { prefix, namespace, key } = burst.scope.within(self.query.selection);
        let mut command = etcdops("restore-keys");
        for (flag, value) in [("--prefix", prefix), ("--namespace", namespace)] {
            command = match value {
                Some(value) if value.starts_with('-') => command.arg(format!("{flag}={value}")),
                Some(value) => command.arg(flag).arg(value),
                None => command,
            };
        }
        let (like_flag, plain): (Vec<String>, Vec<String>) = key.into_iter().partition(|key| key.starts_with('-'));
        command
            .args(plain)
            .args(burst.leased.then_some("--leased"))
            .args(["--revision", &burst.undo_revision().to_string(), "--from", self.backup])
            .args(like_flag.iter().flat_map(|key| ["--", key]))
    }

    fn json(&self, ui: &Ui) -> Value {
        let change = |burst: &Burst| {
            let Selection { prefix, namespace, key } = burst.scope.within(&Selection::default());
            let undo = ui.cluster_flags().add_to(&self.undo(burst).into()).commands().next().map(Command::argv);
            json!({
                "kind": burst.kind,
                "keys": burst.keys,
                "first_revision": burst.first,
                "last_revision": burst.last,
                "approximate_time": burst.time.map(rfc3339),
                "key": key,
                "prefix": prefix,
                "namespace": namespace,
                "leased": burst.leased,
                "partial": burst.partial,
                "undo_revision": burst.undo_revision(),
                "undo": undo,
            })
        };
        json!({
            "schema": SCHEMA,
            "backup": self.backup,
            "oldest_revision": self.query.revisions.start(),
            "revision": self.query.revisions.end(),
            "changes": self.history.bursts.iter().map(change).collect::<Vec<_>>(),
            "omitted": self.history.omitted,
            "older_backup": self.older,
        })
    }
}

/// An undo command, continued on a second line if the terminal is too narrow.
fn indented(command: &str, columns: Option<usize>) -> String {
    let line = format!("  {}", text::one_line(command));
    let is_too_wide = columns.is_some_and(|columns| text::width(&line) > columns);
    match line.rsplit_once(" --revision ") {
        // A quote would belong to a key.
        Some((keys, source)) if is_too_wide && !source.contains('\'') => format!("{keys} \\\n    --revision {source}"),
        _ => line,
    }
}

fn history_of(backup: &str) -> Command {
    etcdops("history").args(["--backup", backup])
}

fn scope(scope: &Scope) -> String {
    match scope {
        Scope::Prefix(prefix) if prefix.is_empty() => "all keys".to_owned(),
        Scope::Prefix(prefix) => prefix.clone(),
        Scope::Key(key) => format!("key {key}"),
        Scope::Namespace(name) => format!("namespace {name}"),
    }
}
