//! Finds the changes of Kubernetes objects that one command caused.
//!
//! The API server writes one object in each transaction. A deletion belongs to the deletion of its owner, its namespace or its CRD.
//! Otherwise it continues a command that deletes several objects, or begins a new row. Each edit is a row of its own.

use std::collections::{BTreeSet, HashMap, VecDeque};

use super::change::{Change, ChangeKind, Place};
use super::rows::MAX_GAP;
use super::scope::directory;
use super::times::Times;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, KeyValues, Selection, parse_namespace};
use crate::etcd_files::kubernetes::{KeyPath, Object, compute_stable_hash};
use crate::procedures::keys::role::{Role, containers_of};

/// The number of recently deleted objects that are remembered at least.
const REMEMBERED: usize = 100_000;
/// The most commands that may still delete more objects.
const MAX_COMMANDS: usize = 64;
/// kubectl deletes the objects of one command with shorter pauses than this, in seconds.
const MAX_PAUSE: u64 = 4;

pub(super) enum Verdict {
    /// `is_selected`: the object on which it depends is selected.
    Row { place: Place, is_selected: bool },
    /// The change is in no row.
    Ignored,
    /// The key is not that of a Kubernetes object.
    NoObject,
}

/// A deletion that may cause others.
#[derive(Clone, Copy)]
struct Cause {
    row: u64,
    is_selected: bool,
    /// The last revision at which it causes deletions.
    until: u64,
}

/// A command that may delete several objects, such as `kubectl delete -l app=web`.
struct Command {
    row: u64,
    /// The revision of its latest change, including those of dependents.
    latest: u64,
    /// The latest object that it deleted itself.
    last: Change,
    /// The labels that all its readable objects have, and the number of those objects.
    labels: BTreeSet<(String, String)>,
    readable: u64,
}

impl Command {
    /// `labels` is `None` for an encrypted object.
    fn continues_with(&self, next: &Change, labels: Option<&BTreeSet<(String, String)>>, times: &Times) -> bool {
        let is_over = next.first > self.latest.saturating_add(MAX_GAP)
            || self.last.next.is_some_and(|recreated| recreated <= next.first)
            || times.least_seconds(self.last.first, next.first) >= MAX_PAUSE;
        let namespace = parse_namespace(&next.key);
        // kubectl deletes the objects of one resource in the order of their names.
        let is_next_in_list = directory(&next.key) == directory(&self.last.key) && next.key > self.last.key;
        let is_by_label = self.readable > 1 && !self.labels.is_empty();
        !is_over
            && match labels.filter(|_| self.readable > 0) {
                Some(labels) => !self.labels.is_disjoint(labels) || (is_next_in_list && !is_by_label),
                None => is_next_in_list || (namespace.is_some() && namespace == parse_namespace(&self.last.key)),
            }
    }

    fn add(&mut self, change: &Change, labels: Option<BTreeSet<(String, String)>>) {
        self.latest = change.first;
        self.last = change.clone();
        if let Some(labels) = labels {
            self.labels = if self.readable == 0 { labels } else { &self.labels & &labels };
            self.readable += 1;
        }
    }
}

/// Takes single changes in the order of their revisions.
pub(super) struct Actions<'a> {
    values: &'a KeyValues<'a, DatabasePart>,
    times: &'a Times,
    selection: &'a Selection,
    /// By the digest of a UID or of a key. The second map has the older entries.
    causes: [HashMap<u64, Cause>; 2],
    /// The newest first.
    commands: VecDeque<Command>,
}

impl<'a> Actions<'a> {
    pub(super) fn new(values: &'a KeyValues<'a, DatabasePart>, times: &'a Times, selection: &'a Selection) -> Self {
        Self { values, times, selection, causes: Default::default(), commands: VecDeque::new() }
    }

    pub(super) fn place(&mut self, change: &Change) -> Result<Verdict, Damage> {
        let container = containers_of(&change.key).iter().find_map(|key| self.cause(key, change));
        if change.kind != ChangeKind::Deleted {
            let place = Place { row: change.first, is_action: true, ..Place::default() };
            return Ok(match container {
                // Controllers update objects while their namespace terminates.
                Some(_) => Verdict::Ignored,
                None if change.is_object => Verdict::Row { place, is_selected: false },
                None => Verdict::NoObject,
            });
        }

        // The deletion of the container may have begun in compacted history.
        if change.is_expected() && container.is_none() {
            return Ok(Verdict::Ignored);
        }
        if !change.is_object && container.is_none() {
            return Ok(Verdict::NoObject);
        }

        let object = match change.before {
            Some(before) if change.is_object => Object::parse(&self.values.read_at_revision(before, &change.key)?),
            _ => None,
        };
        let cause = owners_of(&change.key, object.as_ref()).iter().find_map(|owner| self.cause(owner, change));
        let cause = cause.or(container);
        let row = match cause {
            Some(cause) => self.follow(cause.row, change),
            None if change.is_routine => change.first,
            None => self.command_of(change, object.as_ref()),
        };
        let is_selected = cause.is_some_and(|cause| cause.is_selected) || self.selection.contains(&change.key);

        // The garbage collector stops when the owner is back with the same UID.
        let until = change.next.filter(|_| change.is_undone).unwrap_or(u64::MAX);
        if let Some(object) = &object {
            self.remember(object.metadata.uid.as_bytes(), Cause { row, is_selected, until });
        }
        match Role::of(&change.key) {
            Role::Namespace | Role::Definition => {
                let is_unfinished = change.after.is_some() && change.next.is_none();
                let until = if is_unfinished { u64::MAX } else { change.last };
                self.remember(&change.key, Cause { row, is_selected, until });
            }
            Role::Service => {
                let until = change.next.unwrap_or(u64::MAX);
                self.remember(&change.key, Cause { row, is_selected, until });
            }
            _ => {}
        }

        Ok(Verdict::Row {
            place: Place { row, is_dependent: cause.is_some(), is_action: true, pattern: 0 },
            is_selected,
        })
    }

    fn cause(&self, name: &str, change: &Change) -> Option<Cause> {
        let name = compute_stable_hash(name);
        self.causes.iter().find_map(|causes| causes.get(&name)).copied().filter(|cause| change.first <= cause.until)
    }

    fn remember(&mut self, name: &[u8], cause: Cause) {
        if self.causes[0].len() == REMEMBERED {
            self.causes[1] = std::mem::take(&mut self.causes[0]);
        }
        self.causes[0].insert(compute_stable_hash(name), cause);
    }

    /// Notes the deletion of a dependent, and returns its row.
    fn follow(&mut self, row: u64, change: &Change) -> u64 {
        if let Some(command) = self.commands.iter_mut().find(|command| command.row == row) {
            command.latest = change.first;
        }
        row
    }

    /// The row of a deletion that a client requested.
    fn command_of(&mut self, change: &Change, object: Option<&Object>) -> u64 {
        let labels = object.map(|object| object.metadata.labels.clone().into_iter().collect());
        let known = self.commands.iter().position(|known| known.continues_with(change, labels.as_ref(), self.times));
        let mut command = known.and_then(|index| self.commands.remove(index)).unwrap_or_else(|| Command {
            row: change.first,
            latest: 0,
            last: Change::default(),
            labels: BTreeSet::new(),
            readable: 0,
        });
        command.add(change, labels);
        let row = command.row;
        self.commands.push_front(command);
        self.commands.truncate(MAX_COMMANDS);
        row
    }
}

/// The UIDs or keys of the objects whose deletion makes Kubernetes delete this object.
fn owners_of(key: &[u8], object: Option<&Object>) -> Vec<String> {
    let references = object.into_iter().flat_map(|object| &object.metadata.owner_references);
    let claim = object.and_then(Object::find_claim_guarding_storage).map(|claim| claim.uid);
    let endpoints = KeyPath::parse(key).filter(|path| (path.group, path.resource) == (None, "endpoints"));
    let service = endpoints.map(|path| KeyPath { resource: "services", ..path }.key());
    references.map(|owner| owner.uid.clone()).chain(claim).chain(service).collect()
}
