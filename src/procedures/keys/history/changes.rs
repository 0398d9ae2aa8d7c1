//! Turns the entries of each key into changes, and sorts those by revision.

use std::collections::HashSet;

use super::HistoryQuery;
use super::change::{Change, ChangeKind, SortedChanges};
use super::scope::namespace_named;
use super::times::Times;
use crate::etcd_files::Damage;
use crate::etcd_files::key_value::Revision;
use crate::etcd_files::keys::{
    DatabaseEntry, DatabasePart, EntrySummary, KeyValues, Sorter, for_each_entry, sort_error,
};
use crate::etcd_files::kubernetes::{Edition, Object, REGISTRY, Value};
use crate::procedures::keys::role::{Role, containers_of, is_housekeeping};

/// A bit of `Mark::value` above the checksum: the value may be a Kubernetes object.
const MAY_BE_OBJECT: u64 = 1 << 63;
/// A key with this many overwrites in the history is routine traffic.
const FREQUENT: usize = 5;
/// The same for Kubernetes objects, whose updates by controllers are not counted.
const FREQUENT_EDITS: usize = 20;

/// Reads the database once. `cut` is the revision before which deleted objects are to be restored.
pub(super) fn read(
    source: &DatabasePart,
    values: &KeyValues<'_, DatabasePart>,
    query: &HistoryQuery<'_>,
    cut: Option<u64>,
) -> Result<(SortedChanges, Times), Damage> {
    let mut by_key = Sorter::default();
    let mut times = Times::default();
    // The namespaces and CRDs that are terminating at the last revision.
    let mut terminating = HashSet::new();
    for_each_entry(source, |DatabaseEntry { revision, deleted, stored, bytes }| {
        let is_container = matches!(Role::of(stored.key), Role::Namespace | Role::Definition);
        let is_read = stored.version > 1 && (is_container || stored.key.starts_with(b"/registry/leases/"));
        let object = if is_read { Object::parse(stored.value) } else { None };
        if let Some(object) = &object {
            times.add(revision.main, object);
        }
        if is_container && object.is_some_and(|object| object.metadata.deletion_time.is_some()) {
            terminating.insert(stored.key.to_vec());
        } else if is_container {
            terminating.remove(stored.key);
        }

        let may_be_object = stored.key.starts_with(REGISTRY.as_bytes())
            && (stored.value.starts_with(b"k8s") || stored.value.starts_with(b"{"));
        let value = Edition::checksum(stored.value) | if may_be_object { MAY_BE_OBJECT } else { 0 };
        let mark = EntrySummary { revision, deleted, leased: stored.lease != 0, bytes, value };
        by_key.push(stored.key, mark).map_err(|error| sort_error(&error))
    })?;

    let mut sorted = by_key.into_sorted().map_err(|error| sort_error(&error))?;

    let mut out = Output { sorter: Sorter::default(), revisions: (*query.revisions.start(), *query.revisions.end()) };
    let mut walk = None;
    while let Some((key, mark)) = sorted.next().transpose().map_err(|error| sort_error(&error))? {
        let is_last = sorted.peek() != Some(key.as_slice());
        let is_doomed =
            !terminating.is_empty() && containers_of(&key).iter().any(|outer| terminating.contains(outer.as_bytes()));
        // Most keys have one entry, whose value does not matter.
        let is_compared = walk.is_some() || !is_last || is_doomed;

        let current = walk.get_or_insert_with(|| KeyWalk { key, cut, ..KeyWalk::default() });
        if mark.deleted {
            current.delete(mark.revision, &mut out)?;
        } else {
            let entry = Entry::read(&current.key, mark, is_compared.then_some(values))?;
            current.put(entry, &mut out)?;
        }
        if let Some(ended) = walk.take_if(|_| is_last) {
            ended.finish(is_doomed, &mut out)?;
        }
    }

    Ok((SortedChanges::of(out.sorter)?, times))
}

struct Output {
    sorter: Sorter,
    /// The oldest and the newest revision.
    revisions: (u64, u64),
}

/// One value of a key.
#[derive(Clone, Copy)]
struct Entry {
    revision: Revision,
    edition: Edition,
    leased: bool,
    form: Form,
    is_housekeeping: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Other,
    Object,
    Terminating,
    Encrypted,
}

impl Entry {
    fn read(key: &[u8], mark: EntrySummary, values: Option<&KeyValues<'_, DatabasePart>>) -> Result<Self, Damage> {
        let value = match values.filter(|_| mark.value & MAY_BE_OBJECT != 0) {
            Some(values) => Value::parse(&values.read_at_revision(mark.revision, key)?),
            None => Value::Other,
        };
        let raw_edition = Edition::of_checksum(mark.value & !MAY_BE_OBJECT);
        let (edition, form) = match &value {
            Value::Object(object) if object.metadata.deletion_time.is_some() => {
                (Edition::of_object(object), Form::Terminating)
            }
            Value::Object(object) => (Edition::of_object(object), Form::Object),
            Value::Encrypted { .. } => (raw_edition, Form::Encrypted),
            Value::Other => (raw_edition, Form::Other),
        };
        let is_housekeeping = is_housekeeping(key, &value);
        Ok(Self { revision: mark.revision, edition, leased: mark.leased, form, is_housekeeping })
    }
}

/// The latest change of a key, whose fate is not known yet.
struct Pending {
    change: Change,
    before: Option<Edition>,
    /// The deletion has begun, and the key still exists.
    is_terminating: bool,
    /// An encrypted namespace was updated, which may or may not begin its deletion.
    is_uncertain: bool,
}

impl Pending {
    /// Whether the next value of the key brings back the state before this change.
    fn is_undone_by(&self, next: Option<&Entry>) -> bool {
        let is_deletion = self.change.kind == ChangeKind::Deleted;
        let next = next.filter(|next| next.form != Form::Terminating && !self.change.is_undo);
        self.before.zip(next).is_some_and(|(before, next)| {
            next.edition.has_content_of(before) || (is_deletion && next.edition.is_same_object(before))
        })
    }
}

/// Visits the entries of one key in the order of their revisions.
#[derive(Default)]
struct KeyWalk {
    key: Vec<u8>,
    cut: Option<u64>,
    /// The last entry before the cut, unless a user has changed the key since.
    at_cut: Option<Revision>,
    /// The previous entry, unless it is a deletion.
    previous: Option<Entry>,
    created: u64,
    pending: Option<Pending>,
    /// The overwrites so far, until there are so many that all are routine.
    overwrites: Vec<Change>,
    is_frequent: bool,
}

impl KeyWalk {
    fn delete(&mut self, revision: Revision, out: &mut Output) -> Result<(), Damage> {
        if let Some(pending) = self.pending.as_mut().filter(|pending| pending.is_terminating) {
            pending.is_terminating = false;
            pending.is_uncertain = false;
            pending.change.last = revision.main;
            pending.change.after = None;
        } else if self.previous.is_some() {
            self.begin(ChangeKind::Deleted, revision, None, out)?;
        }

        self.previous = None;
        self.at_cut = None;
        Ok(())
    }

    fn put(&mut self, entry: Entry, out: &mut Output) -> Result<(), Damage> {
        let at = entry.revision;
        let is_uncertain =
            entry.form == Form::Encrypted && self.previous.is_some() && namespace_named(&self.key).is_some();
        let is_terminating = entry.form == Form::Terminating || is_uncertain;
        let was_terminating = self.pending.as_ref().is_some_and(|pending| pending.is_terminating);
        let continued = self.previous.filter(|previous| entry.edition.follows_from(previous.edition));
        if self.previous.is_none() {
            self.created = at.main;
        }

        match (&mut self.pending, continued) {
            (Some(pending), _) if is_terminating && was_terminating => pending.change.after = Some(at),
            _ if is_terminating => {
                // The value from before the deletion may be compacted.
                self.previous.get_or_insert(entry);
                let begun = self.begin(ChangeKind::Deleted, at, Some(&entry), out)?;
                begun.is_terminating = true;
                begun.is_uncertain = is_uncertain;
            }
            (Some(pending), Some(_)) if !was_terminating => pending.change.after = Some(at),
            (None, Some(previous)) if entry.edition.has_content_of(previous.edition) => {}
            _ if at.main <= out.revisions.0 => {}
            _ => {
                let kind = if self.previous.is_some() { ChangeKind::Overwritten } else { ChangeKind::Created };
                self.at_cut = self.at_cut.filter(|_| continued.is_some());
                self.begin(kind, at, Some(&entry), out)?.change.is_routine |= continued.is_some();
            }
        }

        if self.cut.is_some_and(|cut| at.main < cut) {
            self.at_cut = Some(at);
        }
        self.previous = Some(entry);
        Ok(())
    }

    /// Ends the pending change, and begins another.
    fn begin(
        &mut self,
        kind: ChangeKind,
        at: Revision,
        entry: Option<&Entry>,
        out: &mut Output,
    ) -> Result<&mut Pending, Damage> {
        let is_undo = self.pending.as_ref().is_some_and(|pending| pending.is_undone_by(entry));
        if let Some(mut ended) = self.pending.take() {
            ended.change.next = Some(at.main);
            ended.change.is_undone = is_undo;
            self.end(ended, out)?;
        }

        let previous = self.previous;
        let before = previous.map(|previous| previous.revision);
        let is_object = previous.is_some_and(|previous| previous.form != Form::Other);
        let change = Change {
            key: self.key.clone(),
            kind,
            first: at.main,
            last: at.main,
            before,
            restored: self.at_cut.filter(|_| is_object && kind == ChangeKind::Deleted).or(before),
            after: entry.map(|entry| entry.revision),
            created: self.created,
            leased: previous.is_some_and(|previous| previous.leased),
            is_object,
            is_routine: previous.is_some_and(|previous| previous.leased || previous.is_housekeeping),
            is_undo,
            ..Change::default()
        };

        let before = previous.map(|previous| previous.edition);
        Ok(self.pending.insert(Pending { change, before, is_terminating: false, is_uncertain: false }))
    }

    fn end(
        &mut self,
        Pending { mut change, is_terminating, is_uncertain, .. }: Pending,
        out: &mut Output,
    ) -> Result<(), Damage> {
        let (oldest, newest) = out.revisions;
        if is_uncertain || change.last <= oldest {
            return Ok(());
        }
        if is_terminating {
            // The objects of a namespace or CRD are deleted for as long as it terminates.
            change.last = change.next.unwrap_or(newest);
        }
        if change.kind != ChangeKind::Overwritten || change.is_routine || change.is_undone || change.is_undo {
            return out.add(&change);
        }
        let limit = if change.is_object { FREQUENT_EDITS } else { FREQUENT };
        self.overwrites.push(change);
        self.is_frequent |= self.overwrites.len() == limit;
        if self.is_frequent { self.flush(out) } else { Ok(()) }
    }

    fn flush(&mut self, out: &mut Output) -> Result<(), Damage> {
        let is_routine = self.is_frequent;
        self.overwrites.drain(..).try_for_each(|change| out.add(&Change { is_routine, ..change }))
    }

    /// `is_doomed`: Kubernetes is about to delete the key with its namespace or CRD. That deletion follows the last revision.
    fn finish(mut self, is_doomed: bool, out: &mut Output) -> Result<(), Damage> {
        let is_terminating = self.pending.as_ref().is_some_and(|pending| pending.is_terminating);
        if let Some(pending) = self.pending.take() {
            self.end(pending, out)?;
        }
        if is_doomed && !is_terminating && self.previous.is_some() {
            let newest = out.revisions.1;
            let expected = self.begin(ChangeKind::Deleted, Revision::first_of(newest + 1), None, out)?;
            expected.change.last = newest;
            out.add(&expected.change)?;
        }
        self.flush(out)
    }
}

impl Output {
    fn add(&mut self, change: &Change) -> Result<(), Damage> {
        change.push_to(&mut self.sorter, (change.first, change.kind as u8))
    }
}
