//! Reads leaves that nothing refers to. If a branch of the tree is lost, its leaves are all that is left of it. But outdated versions of leaves also
//! stay in the file until their pages are reused, and entries that a compaction has dropped since must not come back.

use std::collections::HashMap;

use super::super::key_value::Revision;
use super::replica::{AllEntries, EntryPosition, KeyEntry, Replica};
use super::spans::RevisionRange;

/// An entry of such a leaf.
struct LeafEntry {
    key: Box<[u8]>,
    revision: Revision,
    deleted: bool,
    position: EntryPosition,
}

/// What is known from unreferenced leaves.
#[derive(Default)]
pub(super) struct Unreferenced {
    /// Ranges of revisions that are no longer lost, first and last, in order.
    pub(super) known: Vec<(Revision, Revision)>,
    /// Keys that only outdated leaves have. They may have been deleted.
    pub(super) mentioned: Vec<Vec<u8>>,
}

/// Adds the entries of unreferenced leaves that are in the lost spans.
pub(super) fn add_unreferenced(
    replicas: &[Replica<'_>],
    lost: &[RevisionRange],
    found: &mut AllEntries,
) -> Unreferenced {
    let mut result = Unreferenced::default();
    let is_lost = |revision: Revision| lost.iter().any(|span| span.contains(revision));
    for (number, replica) in replicas.iter().enumerate() {
        let mut pages: Vec<Vec<LeafEntry>> = Vec::new();
        replica.database.for_each_unreferenced_leaf(&replica.visited, |items| {
            let entries: Option<Vec<KeyEntry<'_>>> = items.iter().map(KeyEntry::parse_if_intact).collect();
            let Some(entries) = entries.filter(|entries| entries.iter().any(|entry| is_lost(entry.revision))) else {
                return;
            };
            let kept = entries.iter().zip(items).map(|(entry, item)| LeafEntry {
                key: entry.stored.key.into(),
                revision: entry.revision,
                deleted: entry.deleted,
                position: EntryPosition { replica: number, page: item.page, number: item.number },
            });
            pages.push(kept.collect());
        });

        let checker = LeafChecker::new(replica, &pages);
        let mut taken = Vec::new();
        for page in &pages {
            let current = checker.is_current(page, found);
            let entries = page.iter().filter(|entry| is_lost(entry.revision));
            let (valid, stale): (Vec<&LeafEntry>, Vec<&LeafEntry>) = entries
                .partition(|entry| entry.revision.main > replica.compacted || current && checker.is_still_valid(entry));
            result.known.extend(list_covered_ranges(&valid, replica.compacted));
            let mentioned = stale.iter().filter(|entry| !entry.deleted && !checker.is_outdated(entry, found));
            result.mentioned.extend(mentioned.map(|entry| entry.key.to_vec()));
            taken.extend(valid.iter().map(|entry| entry.position));
        }
        add_entries(replica, &taken, found);
    }

    result.known.sort_unstable();
    result.mentioned.retain(|key| !found.latest.contains_key(key.as_slice()));
    result
}

/// Distinguishes current leaves from outdated ones. After a compaction a leaf has only the last change of each key, and no deletion.
struct LeafChecker<'a> {
    replica: &'a Replica<'a>,
    /// The last revision of each key in any unreferenced leaf.
    last: HashMap<&'a [u8], Revision>,
    /// The number of leaves that have an entry.
    counts: HashMap<Revision, usize>,
    firsts: Vec<Revision>,
    lasts: Vec<Revision>,
}

impl<'a> LeafChecker<'a> {
    fn new(replica: &'a Replica<'a>, pages: &'a [Vec<LeafEntry>]) -> Self {
        let old = |entry: &&LeafEntry| entry.revision.main <= replica.compacted;
        let mut last: HashMap<&[u8], Revision> = HashMap::new();
        let mut counts: HashMap<Revision, usize> = HashMap::new();
        for entry in pages.iter().flatten().filter(old) {
            last.insert(&entry.key, entry.revision);
            *counts.entry(entry.revision).or_default() += 1;
        }
        // Leaves outside of the lost part may also have later changes of a key.
        if !last.is_empty() {
            replica.database.for_each_unreferenced_leaf(&replica.visited, |items| {
                for entry in items.iter().filter_map(KeyEntry::parse_if_intact) {
                    if let Some(known) = last.get_mut(entry.stored.key) {
                        *known = (*known).max(entry.revision);
                    }
                }
            });
        }
        let mut firsts: Vec<Revision> = pages.iter().filter_map(|page| Some(page.first()?.revision)).collect();
        let mut lasts: Vec<Revision> = pages.iter().filter_map(|page| Some(page.last()?.revision)).collect();
        firsts.sort_unstable();
        lasts.sort_unstable();
        Self { replica, last, counts, firsts, lasts }
    }

    /// Whether the key was changed or deleted later.
    fn is_outdated(&self, entry: &LeafEntry, found: &AllEntries) -> bool {
        let known = found.latest.get(&entry.key).map(|latest| latest.revision);
        let last = self.last.get(&*entry.key).copied().max(known);
        last > Some(entry.revision)
    }

    fn is_current(&self, page: &[LeafEntry], found: &AllEntries) -> bool {
        let compacted = self.replica.compacted;
        let mut old = page.iter().filter(|entry| entry.revision.main <= compacted);
        !old.any(|entry| entry.deleted && entry.revision.main < compacted || self.is_outdated(entry, found))
    }

    /// Whether the entry still exists: a branch is lost there, so that current leaves may be unreferenced, and every version of the leaf has it.
    fn is_still_valid(&self, entry: &LeafEntry) -> bool {
        let revision = entry.revision;
        let begun = self.firsts.partition_point(|first| *first <= revision);
        let versions = begun - self.lasts.partition_point(|last| *last < revision);
        let has_branch = self.replica.branch_gaps.iter().any(|span| span.contains(revision));
        has_branch && self.counts.get(&revision).is_some_and(|counts| *counts >= versions)
    }
}

/// The ranges of revisions that a leaf accounts for: up to the compaction everything between its first and last entry, after it only the entries
/// themselves.
fn list_covered_ranges(entries: &[&LeafEntry], compacted: u64) -> Vec<(Revision, Revision)> {
    let revisions = entries.iter().map(|entry| entry.revision);
    let (old, new): (Vec<Revision>, Vec<Revision>) = revisions.partition(|revision| revision.main <= compacted);
    let old = old.first().copied().zip(old.last().copied());
    old.into_iter().chain(new.into_iter().map(|one| (one, one))).collect()
}

fn add_entries(replica: &Replica<'_>, positions: &[EntryPosition], found: &mut AllEntries) {
    let mut buffer = Vec::new();
    for page in positions.chunk_by(|one, other| one.page == other.page) {
        replica.database.read_leaf(page[0].page, &mut buffer, |item| {
            let position = page.iter().find(|position| position.number == item.number);
            if let (Some(position), Some(entry)) = (position, KeyEntry::parse_if_intact(&item)) {
                found.add(&entry, *position);
            }
        });
    }
}
