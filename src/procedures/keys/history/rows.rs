//! Assigns each revision to a row, and sorts the changes by row. A transaction is never divided.

use super::HistoryQuery;
use super::actions::{Actions, Verdict};
use super::bursts::{Bursts, Repetitions};
use super::change::{Change, ChangeKind, Place, SortedChanges};
use super::times::Times;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, KeyValues, Sorter};

/// The most revisions between two changes of a row. Other clients write in between.
pub(super) const MAX_GAP: u64 = 100;
/// The most changes of one transaction that are held in memory. A larger transaction is a row of its own.
const MAX_HELD: usize = 1024;

pub(super) struct Assigned {
    pub(super) members: Members,
    pub(super) repetitions: Repetitions,
    /// The oldest revision that can be read.
    pub(super) oldest: u64,
}

/// Keeps the selected changes. With `wanted`, only those in the row of that revision are returned.
pub(super) fn assign(
    mut changes: SortedChanges,
    values: &KeyValues<'_, DatabasePart>,
    times: &Times,
    query: &HistoryQuery<'_>,
    wanted: Option<u64>,
) -> Result<Assigned, Damage> {
    let mut actions = Actions::new(values, times, query.selection);
    let mut bursts = Bursts::default();
    let mut sorter = Sorter::default();
    let mut only = None;

    while let Some(first) = changes.next_if(|_| true)? {
        let revision = first.first;
        if wanted.is_some_and(|wanted| wanted < revision) && only.is_none() {
            break;
        }

        let is_same_transaction = |change: &Change| change.first == revision && !change.is_expected();
        let mut held = vec![first];
        while held.len() < MAX_HELD
            && let Some(change) = changes.next_if(is_same_transaction)?
        {
            held.push(change);
        }
        let is_bulk = held.len() > 1;
        let adjust = |change: &mut Change| {
            // Kubernetes never deletes several objects in one transaction.
            change.is_routine &= !is_bulk || change.leased || change.kind != ChangeKind::Deleted;
        };
        held.iter_mut().for_each(adjust);

        let verdict = match held.as_slice() {
            [first, ..] if first.kind == ChangeKind::Created => Verdict::Ignored,
            [only] => actions.place(only)?,
            _ => Verdict::NoObject,
        };
        let (place, is_selected) = match verdict {
            Verdict::Row { place, is_selected } => (Some(place), is_selected),
            Verdict::NoObject if held.len() < MAX_HELD => (Some(bursts.place(&held)), false),
            Verdict::NoObject => (Some(Place { row: revision, ..Place::default() }), false),
            Verdict::Ignored => (None, false),
        };

        // Expected deletions of several rows share one revision.
        if wanted == Some(revision) && only.is_none() && (is_selected || !held[0].is_expected()) {
            only = place.map(|place| place.row);
        }
        let place = place.filter(|place| only.is_none_or(|row| row == place.row));

        let mut keep = |change: Change| match place {
            Some(place) if is_selected || query.selection.contains(&change.key) => {
                Change { place, ..change }.push_to(&mut sorter, (place.row, 0))
            }
            _ => Ok(()),
        };
        held.into_iter().try_for_each(&mut keep)?;
        while let Some(mut change) = changes.next_if(is_same_transaction)? {
            adjust(&mut change);
            keep(change)?;
        }
    }

    let members = Members { changes: SortedChanges::of(sorter)?, only, transaction: None };
    Ok(Assigned { members, repetitions: bursts.finish(), oldest: *query.revisions.start() })
}

/// Changes in the order of their rows, and then of their keys.
pub struct Members {
    changes: SortedChanges,
    /// The only row to read.
    pub(super) only: Option<u64>,
    /// The only revision to read.
    transaction: Option<u64>,
}

impl Members {
    pub fn keep_only_revision(&mut self, revision: u64) {
        self.transaction = Some(revision);
    }

    /// The next key. Several changes of one key in one row count as one change.
    pub fn next_change(&mut self) -> Result<Option<Change>, Damage> {
        while let Some(mut change) = self.changes.next_if(|_| true)? {
            let row = change.place.row;
            if self.transaction.is_some_and(|revision| revision != change.first) {
                continue;
            }

            while self.transaction.is_none()
                && let Some(later) = self.changes.next_if(|next| next.place.row == row && next.key == change.key)?
            {
                change.last = later.last;
                change.after = later.after;
                change.next = later.next;
                change.is_undone = later.is_undone;
            }

            if self.only.is_none_or(|only| only == row) {
                return Ok(Some(change));
            }
        }
        Ok(None)
    }
}
