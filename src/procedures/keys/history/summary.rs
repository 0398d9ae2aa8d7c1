//! Describes each row, and keeps those that are most likely to be accidental changes.

use jiff::Timestamp;
use serde::Serialize;

use super::bursts::Repetitions;
use super::change::{Change, ChangeKind};
use super::rows::Assigned;
use super::scope::{Extent, Scope, namespace_named};
use crate::base::printable::{escape_invalid_utf8, escape_key};
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, KeyValues};
use crate::etcd_files::kubernetes::{KeyPath, Object};

/// Which rows are listed.
#[derive(Clone, Copy, Debug)]
pub struct Listing {
    /// The most rows, apart from the newest deletion.
    pub limit: usize,
    /// Also routine and undone changes.
    pub all: bool,
    /// The newest first, instead of deletions and large rows first.
    pub by_revision: bool,
}

/// What became of the changes of a row. Rows are listed in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// Some keys are still as the row left them.
    Open,
    /// All keys were written since.
    Superseded,
    /// The previous values came back.
    Undone,
    /// The row brought back the values from before an earlier row.
    Undo,
}

/// The changes that one action probably caused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub deleted: u64,
    pub overwritten: u64,
    pub created: u64,
    pub scope: Scope,
    /// `None`: the changes were not made through the Kubernetes API.
    pub subject: Option<Subject>,
    pub first: u64,
    pub last: u64,
    pub state: State,
    pub is_routine: bool,
    /// Every key has a later change, so an undo must overwrite it.
    pub is_written_since: bool,
    /// All keys had leases, so a deletion is probably an expiry.
    pub leased: bool,
    /// Kubernetes began the deletion at a revision that is compacted.
    pub partial: bool,
    /// Approximate, and from the clocks of clients.
    pub time: Option<Timestamp>,
    /// `time` is from a chain, and not an estimate.
    pub has_exact_time: bool,
}

/// The Kubernetes objects of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The first object that the client changed, as in `deployment shop/web`.
    pub name: String,
    /// The number of other objects that the client changed.
    pub others: u64,
    /// The number of objects that Kubernetes deleted with them.
    pub dependents: u64,
}

impl Row {
    pub fn keys(&self) -> u64 {
        self.deleted + self.overwritten + self.created
    }

    pub fn kind(&self) -> ChangeKind {
        if self.deleted > 0 { ChangeKind::Deleted } else { ChangeKind::Overwritten }
    }

    fn is_hidden(&self) -> bool {
        self.is_routine || self.state >= State::Undone
    }
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub rows: Vec<Row>,
    /// The number of rows beyond the limit.
    pub omitted: u64,
    /// The number of routine and undone rows that were left out.
    pub hidden: u64,
}

/// The best state among some changes of a row, and whether all of them have a later change.
#[derive(Clone, Copy)]
struct Fate {
    state: State,
    is_written_since: bool,
}

impl Fate {
    fn of(change: &Change) -> Self {
        let state = match change.next {
            _ if change.is_undo => State::Undo,
            _ if change.is_undone => State::Undone,
            Some(_) => State::Superseded,
            None => State::Open,
        };
        Self { state, is_written_since: change.next.is_some() }
    }

    fn and(self, other: Self) -> Self {
        let best = self.state.min(other.state);
        let worst = self.state.max(other.state);
        // An undo skips the keys that were written since, and is complete without them.
        let state = if best == State::Superseded { worst } else { best };
        Self { state, is_written_since: self.is_written_since && other.is_written_since }
    }
}

/// A row whose changes are being read.
struct Draft {
    /// The earliest change, preferably of an object that is not a dependent.
    lead: Change,
    extent: Extent,
    counts: [u64; 3],
    dependents: u64,
    revisions: (u64, u64),
    /// Of ordinary changes, of routine changes, and of deletions of keys that had only one value.
    fates: [Option<Fate>; 3],
    /// The row undoes an earlier one, so it deletes the keys which that row created.
    has_undo: bool,
    leased: bool,
    has_one_pattern: bool,
}

impl Draft {
    fn new(lead: Change) -> Self {
        let mut draft = Self {
            extent: Extent::of(&lead.key),
            counts: [0; 3],
            dependents: 0,
            revisions: (lead.first, lead.last),
            fates: [None; 3],
            has_undo: false,
            leased: true,
            has_one_pattern: true,
            lead: lead.clone(),
        };
        draft.add(lead);
        draft
    }

    fn add(&mut self, change: Change) {
        self.extent.add(&change.key);
        self.counts[change.kind as usize] += 1;
        self.dependents += u64::from(change.place.is_dependent);
        self.revisions = (self.revisions.0.min(change.first), self.revisions.1.max(change.last));
        self.has_one_pattern &= change.place.pattern == self.lead.place.pattern;
        self.has_undo |= change.is_undo;
        if change.kind != ChangeKind::Created {
            let had_one_value = change.before.is_some_and(|before| before.main == change.created);
            let class = match change.kind {
                _ if change.is_routine => 1,
                ChangeKind::Deleted if had_one_value => 2,
                _ => 0,
            };
            let fate = &mut self.fates[class];
            let next = Fate::of(&change);
            *fate = Some(fate.map_or(next, |fate| fate.and(next)));
            self.leased &= change.leased;
        }
        if (change.place.is_dependent, change.first) < (self.lead.place.is_dependent, self.lead.first) {
            self.lead = change;
        }
    }

    /// The row with its leading change. `None`: the selection has only keys that the row created.
    fn finish(self, repetitions: &Repetitions, oldest: u64) -> Option<(Row, Change)> {
        let [ordinary, routine, of_new_keys] = self.fates;
        let of_new_keys =
            of_new_keys.map(|fate| if self.has_undo { Fate { state: State::Undo, ..fate } } else { fate });
        let unusual = ordinary.into_iter().chain(of_new_keys).reduce(Fate::and);
        let fate = unusual.or(routine)?;

        let [deleted, overwritten, created] = self.counts;
        let keys = deleted + overwritten + created;
        let place = self.lead.place;
        let is_repeated = deleted > 0 && self.has_one_pattern && !place.is_action && repetitions.is_usual(place);
        let dependents = if place.is_dependent { 0 } else { self.dependents };
        let others = keys - dependents - 1;
        let namespace = namespace_named(&self.lead.key).filter(|_| place.is_action && deleted > 0 && others == 0);

        let row = Row {
            deleted,
            overwritten,
            created,
            scope: namespace
                .map_or_else(|| self.extent.scope(keys), |name| Scope::Namespace(escape_invalid_utf8(name))),
            subject: place.is_action.then(|| Subject { name: String::new(), others, dependents }),
            first: self.revisions.0,
            last: self.revisions.1.max(self.revisions.0),
            state: fate.state,
            is_routine: unusual.is_none() || is_repeated,
            is_written_since: fate.is_written_since,
            leased: self.leased,
            partial: self.revisions.0 <= oldest,
            time: None,
            has_exact_time: false,
        };
        Some((row, self.lead))
    }
}

/// The rows to list so far, each with its leading change.
struct Ranking {
    listing: Listing,
    best: Vec<(Row, Change)>,
    newest_deletion: Option<(Row, Change)>,
    listed: u64,
    hidden: u64,
}

impl Ranking {
    fn add(&mut self, row: Row, lead: Change) {
        if row.is_hidden() && !self.listing.all {
            self.hidden += 1;
            return;
        }
        self.listed += 1;
        if row.deleted > 0 && !row.is_hidden() {
            self.newest_deletion = Some((row.clone(), lead.clone()));
        }

        let rank = |row: &Row| {
            let likelihood = (row.is_routine, row.state, row.kind(), u64::MAX - row.keys());
            ((!self.listing.by_revision).then_some(likelihood), u64::MAX - row.first)
        };
        let index = self.best.partition_point(|(known, _)| rank(known) <= rank(&row));
        self.best.insert(index, (row, lead));
        self.best.truncate(self.listing.limit);
    }
}

pub(super) fn rank(
    Assigned { mut members, repetitions, oldest }: Assigned,
    values: &KeyValues<'_, DatabasePart>,
    listing: Listing,
) -> Result<History, Damage> {
    let mut ranking = Ranking { listing, best: Vec::new(), newest_deletion: None, listed: 0, hidden: 0 };
    let mut next = members.next_change()?;
    while let Some(first) = next.take() {
        let mut draft = Draft::new(first);
        next = members.next_change()?;
        while let Some(change) = next.take_if(|change| change.place.row == draft.lead.place.row) {
            draft.add(change);
            next = members.next_change()?;
        }
        if let Some((row, lead)) = draft.finish(&repetitions, oldest) {
            ranking.add(row, lead);
        }
    }

    let newest = ranking.newest_deletion.filter(|newest| !ranking.best.contains(newest));
    let mut rows = Vec::new();
    for (mut row, lead) in ranking.best.into_iter().chain(newest) {
        if let Some(subject) = &mut row.subject {
            subject.name = object_name(&lead, values)?;
        }
        rows.push(row);
    }
    Ok(History { omitted: ranking.listed - rows.len() as u64, hidden: ranking.hidden, rows })
}

/// `deployment shop/web`
fn object_name(change: &Change, values: &KeyValues<'_, DatabasePart>) -> Result<String, Damage> {
    let Some(path) = KeyPath::parse(&change.key) else { return Ok(format!("key {}", escape_key(&change.key))) };
    let value = change.before.map(|before| values.read_at_revision(before, &change.key)).transpose()?;
    let kind = match value.and_then(|value| Object::parse(&value)) {
        Some(object) if object.custom_resource().is_some() => "crd".to_owned(),
        Some(object) => object.kind.to_lowercase(),
        None => path.resource.strip_suffix('s').unwrap_or(path.resource).to_owned(),
    };
    let namespace = path.namespace.map_or_else(String::new, |namespace| format!("{namespace}/"));
    Ok(escape_key(format!("{kind} {namespace}{}", path.name).as_bytes()))
}
