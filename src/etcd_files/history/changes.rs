//! Turns the entries of a database into deletions and overwrites, sorted by revision.

use std::cmp::Reverse;
use std::io;

use super::scope::{Group, keep_common, namespace_named};
use super::times::Times;
use super::{ChangeKind, Query};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::{KeyValue, Revision};
use crate::etcd_files::keys::{Mark, Sorted, Sorter, entries, unsorted};
use crate::etcd_files::kubernetes::{Encryption, KeyPath, Object, REGISTRY};
use crate::etcd_files::source::ReadAt;

/// The resources that a healthy Kubernetes cluster updates all the time.
const VOLATILE: [&str; 7] = ["endpoints", "endpointslices", "events", "leases", "masterleases", "nodes", "pods"];
/// The most sweeps that are tracked.
const MAX_SWEEPS: usize = 32;
/// A bit of `Mark::value`: the object has a deletion time.
const TERMINATING: u64 = 1 << 63;
/// A bit of `Mark::value`: an encrypted namespace was updated, which is how its deletion begins.
const MAYBE_TERMINATING: u64 = 1 << 62;
/// The bytes before the key in the written form of a change.
const HEAD: usize = 10;

/// The deletion or overwrite of one key.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) key: Vec<u8>,
    pub(super) kind: ChangeKind,
    /// Kubernetes marks an object as terminating at `first`, and deletes its key at `last`.
    pub(super) first: u64,
    pub(super) last: u64,
    /// The revision at which the previous value was written.
    pub(super) since: u64,
    pub(super) leased: bool,
    pub(super) partial: bool,
}

impl Change {
    /// The form in which a sorter orders changes by their first revision.
    fn written(&self) -> (Vec<u8>, Mark) {
        let deleted = self.kind == ChangeKind::Deleted;
        let class = [u8::from(!deleted), u8::from(self.leased)];
        let revision = Revision { main: self.last, sub: self.since };
        let mark = Mark { revision, deleted, leased: self.leased, bytes: u64::from(self.partial), value: self.first };
        ([&self.first.to_be_bytes()[..], &class, &self.key].concat(), mark)
    }

    pub(super) fn read(mut written: Vec<u8>, mark: Mark) -> Self {
        written.drain(..HEAD.min(written.len()));
        Self {
            key: written,
            kind: if mark.deleted { ChangeKind::Deleted } else { ChangeKind::Overwritten },
            first: mark.value,
            last: mark.revision.main,
            since: mark.revision.sub,
            leased: mark.leased,
            partial: mark.bytes != 0,
        }
    }
}

/// One revision that deleted keys of several groups, and every key under their common prefix, as `del --prefix /` does.
pub(super) struct Sweep {
    pub(super) revision: u64,
    prefix: Vec<u8>,
    keys: u64,
    /// The group of all its keys so far. `None`: there are several.
    group: Option<Group>,
}

pub(super) struct Changes {
    /// In the form that [`Change::read`] takes.
    pub(super) sorted: Sorted,
    pub(super) sweeps: Vec<Sweep>,
    pub(super) times: Times,
}

pub(super) fn read<S: ReadAt + ?Sized>(source: &S, query: &Query<'_>) -> Result<Changes, Damage> {
    let oldest = *query.revisions.start();
    let (mut by_key, mut sweeps, mut times) = (Sorter::default(), Vec::new(), Times::default());
    times.end = query.taken;
    entries(source, |revision, deleted, stored, bytes| {
        let is_selected = query.selection.has(stored.key);
        let is_update = stored.version > 1 && stored.key.starts_with(REGISTRY.as_bytes());
        let is_read = is_update && (is_selected || stored.key.starts_with(b"/registry/leases/"));
        let object = if is_read { Object::parse(stored.value) } else { None };
        if let Some(object) = &object {
            times.add(revision.main, object);
        }
        if !is_selected {
            return Ok(());
        }
        if deleted && revision.main > oldest {
            note_deletion(&mut sweeps, revision.main, stored.key);
        }
        let value = fingerprint(stored, object.as_ref(), is_update && revision.main > oldest);
        let mark = Mark { revision, deleted, leased: stored.lease != 0, bytes, value };
        by_key.push(stored.key, mark).map_err(|error| unsorted(&error))
    })?;
    keep_largest(&mut sweeps);
    let mut walk = Walk { query, sweeps, by_revision: Sorter::default(), previous: None, terminating: None };
    by_key.sorted().and_then(|sorted| walk.all(sorted)).map_err(|error| unsorted(&error))?;
    let sorted = walk.by_revision.sorted().map_err(|error| unsorted(&error))?;
    Ok(Changes { sorted, sweeps: walk.sweeps, times })
}

/// The checksum and length of the value, and whether the object is terminating.
fn fingerprint(stored: &KeyValue<'_>, object: Option<&Object>, is_recent_update: bool) -> u64 {
    let is_hidden = is_recent_update && namespace_named(stored.key).is_some() && Encryption::of(stored.value).is_some();
    let state = match object {
        Some(object) if object.metadata.deletion_time.is_some() => TERMINATING,
        None if is_hidden => MAYBE_TERMINATING,
        _ => 0,
    };
    let length = (stored.value.len() as u64) % (1 << 30);
    state | (length << 32) | u64::from(crc32c::crc32c(stored.value))
}

fn note_deletion(sweeps: &mut Vec<Sweep>, revision: u64, key: &[u8]) {
    match sweeps.last_mut() {
        Some(sweep) if sweep.revision == revision => {
            keep_common(&mut sweep.prefix, key);
            sweep.keys += 1;
            sweep.group = sweep.group.take().filter(|group| *group == Group::of(key));
        }
        _ => {
            keep_largest(sweeps);
            sweeps.push(Sweep { revision, prefix: key.to_vec(), keys: 1, group: Some(Group::of(key)) });
        }
    }
}

/// Keeps or drops the last candidate, which is complete.
fn keep_largest(sweeps: &mut Vec<Sweep>) {
    if sweeps.pop_if(|last| last.group.is_some()).is_none() && sweeps.len() > MAX_SWEEPS {
        sweeps.sort_by_key(|sweep| Reverse((sweep.keys, sweep.revision)));
        sweeps.truncate(MAX_SWEEPS);
    }
}

/// Visits the entries of each key in the order of their revisions.
struct Walk<'a> {
    query: &'a Query<'a>,
    sweeps: Vec<Sweep>,
    by_revision: Sorter,
    /// The previous entry of the key, unless it is a deletion.
    previous: Option<Mark>,
    /// The deletion that Kubernetes has begun, and whether that is certain.
    terminating: Option<(Change, bool)>,
}

impl Walk<'_> {
    fn all(&mut self, mut sorted: Sorted) -> io::Result<()> {
        while let Some((key, mark)) = sorted.next().transpose()? {
            self.rule_out_sweeps(&key, mark.revision.main);
            self.entry(&key, mark)?;
            self.previous = Some(mark).filter(|mark| !mark.deleted);
            if sorted.peek() != Some(key.as_slice()) {
                self.rule_out_sweeps(&key, u64::MAX);
                self.previous = None;
                self.end_termination(*self.query.revisions.end())?;
            }
        }
        Ok(())
    }

    /// The key existed from its previous entry until `end`. An undo by the prefix of a deletion in between would also revert this key.
    fn rule_out_sweeps(&mut self, key: &[u8], end: u64) {
        if let Some(previous) = self.previous {
            let alive = previous.revision.main..end;
            self.sweeps.retain(|sweep| !alive.contains(&sweep.revision) || !key.starts_with(&sweep.prefix));
        }
    }

    fn entry(&mut self, key: &[u8], mark: Mark) -> io::Result<()> {
        let (at, previous) = (mark.revision.main, self.previous);
        let change = |kind| Change {
            key: key.to_vec(),
            kind,
            first: at,
            last: at,
            since: previous.map_or(0, |previous| previous.revision.main),
            leased: previous.unwrap_or(mark).leased,
            partial: false,
        };
        if mark.deleted {
            let is_swept = self.sweeps.iter().any(|sweep| sweep.revision == at);
            return match self.terminating.take().filter(|_| !is_swept) {
                Some((begun, _)) => self.emit(Change { last: at, ..begun }),
                None if previous.is_some() => self.emit(change(ChangeKind::Deleted)),
                None => Ok(()),
            };
        }
        if mark.value & (TERMINATING | MAYBE_TERMINATING) != 0 {
            self.terminating.get_or_insert_with(|| (change(ChangeKind::Deleted), mark.value & TERMINATING != 0));
            return Ok(());
        }
        self.end_termination(at)?;
        match previous {
            Some(previous) if previous.value != mark.value && !self.is_routine(key, previous) => {
                self.emit(change(ChangeKind::Overwritten))
            }
            _ => Ok(()),
        }
    }

    /// Whether overwrites of the key are heartbeats or status updates, which the operator did not select.
    fn is_routine(&self, key: &[u8], previous: Mark) -> bool {
        let selection = self.query.selection;
        let is_volatile = || KeyPath::parse(key).is_some_and(|path| VOLATILE.contains(&path.resource));
        selection.key.is_none() && selection.prefix.is_none() && (previous.leased || is_volatile())
    }

    /// Reports an object that was still terminating at revision `end`.
    fn end_termination(&mut self, end: u64) -> io::Result<()> {
        match self.terminating.take() {
            Some((begun, true)) if begun.first > *self.query.revisions.start() => {
                // The objects of a namespace are deleted for as long as it terminates.
                let last = if namespace_named(&begun.key).is_some() { end } else { begun.last };
                self.emit(Change { last, ..begun })
            }
            _ => Ok(()),
        }
    }

    fn emit(&mut self, change: Change) -> io::Result<()> {
        let oldest = *self.query.revisions.start();
        if change.last <= oldest {
            return Ok(());
        }
        let change = Change { first: change.first.max(oldest + 1), partial: change.first <= oldest, ..change };
        let (written, mark) = change.written();
        self.by_revision.push(&written, mark)
    }
}
