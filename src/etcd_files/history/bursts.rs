//! Joins changes into bursts, and keeps the largest ones.

use std::collections::BTreeMap;

use super::changes::{Change, Sweep};
use super::scope::{Group, Scope, directory, keep_common, namespace_named};
use super::{Burst, ChangeKind, History, Query};
use crate::base::printable::visible_bytes;
use crate::etcd_files::keys::namespace_of;

/// The most revisions between two changes of a burst. Other clients write in between.
const MAX_GAP: u64 = 100;
/// The most bursts that can still grow.
const MAX_OPEN: usize = 10_000;

/// Only changes of one class are joined.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    kind: ChangeKind,
    leased: bool,
    group: Group,
}

/// A burst that can still grow.
struct Draft {
    /// The common prefix of the keys.
    prefix: Vec<u8>,
    keys: u64,
    first: u64,
    last: u64,
    /// The first revision of the latest change.
    latest: u64,
    /// The newest revision at which one of the previous values was written.
    since: u64,
    /// One revision changed several of the keys.
    is_bulk: bool,
    /// If a Namespace object is among the deleted keys, the revision at which its deletion ended.
    namespace_end: Option<u64>,
    partial: bool,
}

impl Draft {
    fn of(change: Change) -> Self {
        let is_namespace = change.kind == ChangeKind::Deleted && namespace_named(&change.key).is_some();
        Self {
            prefix: change.key,
            keys: 1,
            first: change.first,
            last: change.last,
            latest: change.first,
            since: change.since,
            is_bulk: false,
            namespace_end: is_namespace.then_some(change.last),
            partial: change.partial,
        }
    }

    fn is_terminating_at(&self, revision: u64) -> bool {
        self.namespace_end.is_some_and(|end| revision <= end)
    }

    fn is_near(&self, revision: u64) -> bool {
        revision <= self.last.saturating_add(MAX_GAP)
    }

    fn continues_with(&self, next: &Self) -> bool {
        if next.first == self.latest || self.is_terminating_at(next.first) {
            return true;
        }
        // The undo of `kubectl delete namespace` must not go back further than that command.
        let begins_termination = next.is_terminating_at(next.first + 1);
        let is_alike = match (self.is_bulk, next.is_bulk) {
            (true, true) => directory(&self.prefix) == directory(&next.prefix),
            (one, other) => one == other,
        };
        // A value that was written after the burst began would be missing at the undo revision.
        is_alike && !begins_termination && self.is_near(next.first) && next.since < self.first
    }

    fn absorb(&mut self, next: &Self) {
        keep_common(&mut self.prefix, &next.prefix);
        self.keys += next.keys;
        self.last = self.last.max(next.last);
        self.is_bulk |= next.is_bulk || next.first == self.latest;
        self.latest = next.latest;
        self.since = self.since.max(next.since);
        self.namespace_end = self.namespace_end.max(next.namespace_end);
        self.partial |= next.partial;
    }

    fn scope(&self, group: &Group, is_single_key: bool) -> Scope {
        let is_of_one_resource = || namespace_of(&[self.prefix.as_slice(), b"x"].concat()).is_some();
        let is_key = is_single_key || self.keys == 1 && self.namespace_end.is_none();
        match group {
            _ if is_key => Scope::Key(visible_bytes(&self.prefix)),
            Group::Namespace(name) if self.namespace_end.is_some() || !is_of_one_resource() => {
                Scope::Namespace(visible_bytes(name))
            }
            _ => Scope::prefix(&self.prefix),
        }
    }
}

/// Takes changes in the order of their first revisions.
pub(super) struct Bursts<'a> {
    query: &'a Query<'a>,
    sweeps: &'a [Sweep],
    /// The changes of one class in the current revision.
    step: Option<(Class, Draft)>,
    open: BTreeMap<Class, Draft>,
    /// In the order of the result.
    best: Vec<Burst>,
    newest_deletion: Option<Burst>,
    count: u64,
}

impl<'a> Bursts<'a> {
    pub(super) fn new(query: &'a Query<'a>, sweeps: &'a [Sweep]) -> Self {
        Self { query, sweeps, step: None, open: BTreeMap::new(), best: Vec::new(), newest_deletion: None, count: 0 }
    }

    pub(super) fn add(&mut self, change: Change) {
        let is_swept =
            change.kind == ChangeKind::Deleted && self.sweeps.iter().any(|sweep| sweep.revision == change.first);
        let group = if is_swept { Group::Sweep(change.first) } else { Group::of(&change.key) };
        let (class, next) = (Class { kind: change.kind, leased: change.leased, group }, Draft::of(change));
        match &mut self.step {
            Some((known, step)) if *known == class && step.first == next.first => step.absorb(&next),
            _ => {
                self.end_step();
                self.step = Some((class, next));
            }
        }
    }

    fn end_step(&mut self) {
        let Some((class, step)) = self.step.take() else { return };
        let deletion = Class { kind: ChangeKind::Deleted, leased: false, group: class.group.clone() };
        let is_terminating = self.open.get(&deletion).is_some_and(|open| open.is_terminating_at(step.first));
        // Controllers update objects and delete events while their namespace terminates.
        if is_terminating && class != deletion {
            return;
        }
        let now = step.first;
        match self.open.get_mut(&class) {
            Some(open) if open.continues_with(&step) => open.absorb(&step),
            _ => {
                if let Some(ended) = self.open.insert(class.clone(), step) {
                    self.close(&class, &ended);
                }
            }
        }
        if self.open.len() >= MAX_OPEN {
            for (class, draft) in std::mem::take(&mut self.open) {
                if draft.is_near(now) && self.open.len() < MAX_OPEN / 2 {
                    self.open.insert(class, draft);
                } else {
                    self.close(&class, &draft);
                }
            }
        }
    }

    fn close(&mut self, class: &Class, draft: &Draft) {
        let is_single_key = self.query.selection.key.is_some();
        let burst = Burst {
            kind: class.kind,
            scope: draft.scope(&class.group, is_single_key),
            keys: draft.keys,
            first: draft.first,
            last: draft.last,
            leased: class.leased,
            partial: draft.partial,
            time: None,
        };
        self.count += 1;
        let is_newer = self.newest_deletion.as_ref().is_none_or(|known| known.first < burst.first);
        if is_newer && burst.kind == ChangeKind::Deleted && !burst.leased {
            self.newest_deletion = Some(burst.clone());
        }
        let rank = |burst: &Burst| {
            let size = (!burst.leased, burst.keys, burst.kind == ChangeKind::Deleted);
            (Some(size).filter(|_| !is_single_key), burst.first)
        };
        // Keys that are overwritten again and again get one row.
        let repeats = |known: &Burst| {
            !is_single_key && [known.kind, burst.kind] == [ChangeKind::Overwritten; 2] && known.scope == burst.scope
        };
        if let Some(index) = self.best.iter().position(repeats) {
            if rank(&self.best[index]) >= rank(&burst) {
                return;
            }
            self.best.remove(index);
        }
        let index = self.best.partition_point(|known| rank(known) >= rank(&burst));
        self.best.insert(index, burst);
        self.best.truncate(self.query.limit);
    }

    pub(super) fn finish(mut self) -> History {
        self.end_step();
        for (class, draft) in std::mem::take(&mut self.open) {
            self.close(&class, &draft);
        }
        let mut bursts = self.best;
        let newest = self.newest_deletion.filter(|newest| !bursts.contains(newest));
        bursts.extend(newest);
        History { omitted: self.count - bursts.len() as u64, bursts }
    }
}
