//! `etcdops backups keys|diff`: single keys of backups, read without any etcd.

use std::cell::RefCell;

use serde_json::json;

use super::changes::ResourceChanges;
use crate::base::hint::etcdops;
use crate::base::printable::escape_key;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{EntrySummary, KeyDifference, Keys, Sorted, Sorter, diff_keys, sort_error};
use crate::procedures::keys::lookup::Among;
use crate::session::backups::point::Point;
use crate::session::backups::reader::{BackupReader, unreadable_backup_error};
use crate::session::backups::revision::describe_backup;
use crate::session::backups::selection::SelectionArgs;
use crate::session::{Context, Exit, Failure};
use crate::ui::Ui;
use crate::ui::line_buffer::LineBuffer;
use crate::ui::text::{self, escape_invalid_utf8};

/// The schema of `backups keys -o json`.
pub(super) const KEYS: &str = "etcdops/keys/v1";
const DIFFERENCE: &str = "etcdops/key-difference/v1";
type ListedKeys<'k> = Box<dyn Iterator<Item = Result<Vec<u8>, Damage>> + 'k>;

/// A JSON document with lists of keys that need not fit into memory. Each list has its name and its keys, of which each may fail.
fn json_lists<'k>(
    ui: &Ui,
    head: &[(&str, &str)],
    lists: impl IntoIterator<Item = (&'k str, ListedKeys<'k>)>,
) -> Result<(), Damage> {
    let mut lines = LineBuffer::new(|lines| ui.json_data(lines));
    lines.push("{".to_owned());
    for (name, value) in head {
        lines.push(format!("  {}: {},", json!(name), json!(value)));
    }
    let mut ended = "";
    for (name, keys) in lists {
        lines.push(format!("{ended}  {}: [", json!(name)));
        let mut keys = keys.peekable();
        while let Some(key) = keys.next() {
            let comma = if keys.peek().is_some() { "," } else { "" };
            lines.push(format!("    {}{comma}", json!(escape_invalid_utf8(&key?))));
        }
        ended = "  ],\n";
    }
    lines.push("  ]\n}".to_owned());
    Ok(())
}

pub(super) async fn list(
    context: &Context,
    name: Option<&str>,
    point: Option<Point<'_>>,
    selection: &SelectionArgs,
) -> Result<Exit, Failure> {
    let mut reader = BackupReader::new(context, &[name]).await?;
    let (backup, revision) = reader.find_at(name, point, "backup").await?;
    let name = backup.manifest.name.as_str();
    let ui = &context.ui;
    let source = reader.open(&backup, revision)?;

    ui.set_status(Some(&format!("Reading {name}")));
    let damaged = |damage: Damage| unreadable_backup_error(name, &damage);
    let selection = selection.resolve(ui, &[&source], Among::Present).map_err(damaged)?;
    let mut keys = Keys::read(&source, &selection).map_err(damaged)?;
    ui.set_status(None);

    if ui.is_json() {
        let keys = std::iter::from_fn(|| keys.next_present().map(|key| key.map(|(key, _)| key)).transpose());
        let head = [("schema", KEYS), ("backup", name)];
        json_lists(ui, &head, [("keys", Box::new(keys) as ListedKeys<'_>)]).map_err(damaged)?;
        return Ok(Exit::Done);
    }

    let mut lines = LineBuffer::new(|lines| ui.data(lines));
    let mut count = 0;
    while let Some((key, _)) = keys.next_present().map_err(damaged)? {
        lines.push(escape_key(&key));
        count += 1;
    }
    drop(lines);
    ui.info(&format!("{} in {}.", text::count(count, "key"), describe_backup(name, revision)));
    Ok(Exit::Done)
}

pub(super) async fn diff(
    context: &Context,
    old_name: &str,
    new_name: Option<&str>,
    point: Option<Point<'_>>,
    selection: &SelectionArgs,
) -> Result<Exit, Failure> {
    let names = [old_name, new_name.unwrap_or(old_name)];
    let mut reader = BackupReader::new(context, &names.map(Some)).await?;
    let (old, revision) = &reader.find_at(Some(names[0]), point, "backup").await?;
    let new = &reader.find(Some(names[1]))?;
    let chain_end = new.chain.as_ref().filter(|_| new_name.is_none()).map(|chain| chain.revision);

    let ui = &context.ui;
    ui.set_status(Some("Comparing backups"));
    let one = reader.open(old, *revision)?;
    let other = reader.open(new, chain_end)?;

    let both = [&old.manifest.name, &new.manifest.name];
    let damaged = |damage: Damage| {
        Failure::refused(format!("cannot read backup {} or {}: {damage}", both[0], both[1]))
            .hint(etcdops("backups verify").args(both))
    };
    let selection = selection.resolve(ui, &[&one, &other], Among::Present).map_err(damaged)?;

    let mut counts = [0; KINDS.len()];
    let mut by_kind = Sorter::default();
    let mut lines = LineBuffer::new(|lines| ui.data(lines));
    // A program that reads the list gets every key.
    let mut resources =
        ResourceChanges::new(ui.is_stdout_terminal() && selection.prefix.is_none() && !ui.options.quiet);
    let compared = diff_keys(&one, &other, &selection, |change, key| {
        let kind = KINDS.iter().position(|(kind, ..)| *kind == change).unwrap_or_default();
        counts[kind] += 1;
        if ui.is_json() {
            let marked = [&[u8::try_from(kind).unwrap_or_default()], key].concat();
            return by_kind.push(&marked, EntrySummary::default()).map_err(|error| sort_error(&error));
        }
        if resources.count(key, kind) {
            lines.push(format!("{} {}", KINDS[kind].2, escape_key(key)));
        }
        Ok(())
    });
    ui.set_status(None);
    drop(lines);
    compared.map_err(damaged)?;

    if ui.is_json() {
        let sorted = by_kind.into_sorted().map_err(|error| damaged(sort_error(&error)))?;
        let names = [("from", old), ("to", new)].map(|(name, backup)| (name, backup.manifest.name.as_str()));
        differences(ui, &names, sorted).map_err(damaged)?;
        return Ok(Exit::Done);
    }

    let [added, changed, removed] = counts;
    resources.show(ui);
    ui.info(&format!("{added} added, {changed} changed, {removed} removed."));
    resources.show_hint(ui);
    Ok(Exit::Done)
}

/// The kinds of changes, by their place here.
const KINDS: [(KeyDifference, &str, char); 3] = [
    (KeyDifference::Added, "added", '+'),
    (KeyDifference::Changed, "changed", '~'),
    (KeyDifference::Removed, "removed", '-'),
];

/// One list for each kind, whose place is the first byte of each key.
fn differences(ui: &Ui, names: &[(&str, &str)], sorted: Sorted) -> Result<(), Damage> {
    let sorted = RefCell::new(sorted);
    let lists = KINDS.iter().enumerate().map(|(kind, (_, name, _))| {
        let sorted = &sorted;
        let keys = std::iter::from_fn(move || {
            let mut sorted = sorted.borrow_mut();
            let first = sorted.peek()?.first()?;
            let next = (usize::from(*first) == kind).then(|| sorted.next())??;
            Some(next.map(|(key, _)| key[1..].to_vec()).map_err(|error| sort_error(&error)))
        });
        (*name, Box::new(keys) as ListedKeys<'_>)
    });
    let head: Vec<(&str, &str)> = [("schema", DIFFERENCE)].into_iter().chain(names.iter().copied()).collect();
    json_lists(ui, &head, lists)
}
