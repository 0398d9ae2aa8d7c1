//! Reads all readable parts of one replica's database.

use std::collections::{BTreeMap, HashMap};

use super::super::bolt::{DamagedDatabase, Gap, Item, ValueCheck, Visited};
use super::super::key_value::{KeyValue, Revision, RevisionKey};
use super::super::source::FileSource;
use super::super::summary::parse_u64_be;
use super::holes::{ends_in_hole, has_hole};
use super::spans::{RevisionRange, intersect, merge};

/// The bucket with the keys of clients.
pub(super) const KEYS: &[u8] = b"key";
/// The bytes of a leaf element and its revision, without a value.
const MIN_ENTRY_SIZE: u64 = 16 + 17;

/// The position of an entry, from which it can be read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryPosition {
    pub(super) replica: usize,
    pub(super) page: u64,
    pub(super) number: usize,
}

/// One entry of the bucket `key`.
pub(super) struct KeyEntry<'b> {
    pub(super) revision: Revision,
    pub(super) deleted: bool,
    pub(super) stored: KeyValue<'b>,
}

impl<'b> KeyEntry<'b> {
    pub(super) fn parse_if_intact(item: &Item<'b>) -> Option<Self> {
        let RevisionKey { revision, deleted } = RevisionKey::parse(item.key)?;
        let stored = KeyValue::decode(item.value)?;
        // `snapshot restore --bump-revision` leaves an empty entry.
        let is_plausible = item.value.is_empty()
            || deleted
            || stored.modified == revision.main && (1..=revision.main).contains(&stored.created) && stored.version > 0;
        let offset_in_entry = stored.value.as_ptr().addr().saturating_sub(item.value.as_ptr().addr());
        let rest = item.value.get(offset_in_entry + stored.value.len()..).unwrap_or_default();
        let page_offset = item.value_offset + offset_in_entry;
        let is_intact = is_plausible
            && !has_hole(stored.value, page_offset)
            && !ends_in_hole(stored.value, page_offset, [rest, item.after]);
        is_intact.then_some(Self { revision, deleted, stored })
    }
}

/// The last readable revision of a key.
#[derive(Clone, Debug)]
pub(super) struct Latest {
    pub(super) revision: Revision,
    pub(super) deleted: bool,
    pub(super) position: EntryPosition,
    pub(super) digest: u64,
    pub(super) lease: u64,
    /// The number of replicas with this value.
    votes: usize,
    rivals: Vec<Rival>,
}

/// Another value that replicas have under the same revision.
#[derive(Clone, Debug)]
struct Rival {
    position: EntryPosition,
    digest: u64,
    votes: usize,
}

/// The entries of all replicas.
#[derive(Default)]
pub(super) struct AllEntries {
    /// By key.
    pub(super) latest: HashMap<Box<[u8]>, Latest>,
    pub(super) highest: HighestEntry,
}

/// The store has counted up to this revision, even if the entry itself is not used.
#[derive(Default)]
pub(super) struct HighestEntry {
    pub(super) revision: Revision,
    pub(super) key: Vec<u8>,
}

/// Distinguishes values without keeping them.
pub(super) fn hash_value(value: &[u8], lease: u64) -> u64 {
    let crc = crc32c::crc32c_append(crc32c::crc32c(value), &lease.to_be_bytes());
    u64::from(crc) << 32 | (value.len() as u64 & 0xffff_ffff)
}

impl AllEntries {
    /// Keeps the entry if it has the latest revision of its key. If replicas have different values for a revision, the most frequent one is kept.
    pub(super) fn add(&mut self, entry: &KeyEntry<'_>, position: EntryPosition) {
        if self.highest.revision < entry.revision {
            self.highest.revision = entry.revision;
            self.highest.key.clear();
            self.highest.key.extend_from_slice(entry.stored.key);
        }

        if entry.stored.key.is_empty() {
            return;
        }

        let digest = hash_value(entry.stored.value, entry.stored.lease);
        let new = Latest {
            revision: entry.revision,
            deleted: entry.deleted,
            position,
            digest,
            lease: entry.stored.lease,
            votes: 1,
            rivals: Vec::new(),
        };
        let Some(known) = self.latest.get_mut(entry.stored.key) else {
            self.latest.insert(entry.stored.key.into(), new);
            return;
        };
        if known.revision < new.revision {
            *known = new;
        } else if known.revision == new.revision {
            known.add_vote(position, digest);
        }
    }
}

impl Latest {
    fn add_vote(&mut self, position: EntryPosition, digest: u64) {
        if digest == self.digest {
            self.votes += 1;
            return;
        }
        let index = match self.rivals.iter().position(|rival| rival.digest == digest) {
            Some(index) => index,
            None => {
                self.rivals.push(Rival { position, digest, votes: 0 });
                self.rivals.len() - 1
            }
        };

        let rival = &mut self.rivals[index];
        rival.votes += 1;
        if rival.votes > self.votes {
            std::mem::swap(&mut rival.position, &mut self.position);
            std::mem::swap(&mut rival.digest, &mut self.digest);
            std::mem::swap(&mut rival.votes, &mut self.votes);
        }
    }

    /// Whether another value is as frequent as this one.
    pub(super) fn is_disputed(&self) -> bool {
        self.rivals.iter().any(|rival| rival.votes >= self.votes)
    }
}

/// A bucket other than that of the keys.
#[derive(Clone, Debug, Default)]
pub(super) struct SmallBucket {
    pub(super) entries: BTreeMap<Vec<u8>, Vec<u8>>,
    /// All its entries were read.
    pub(super) complete: bool,
}

/// How far the databases have applied the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AppliedIndex {
    /// The last entry; `None`: not known.
    pub(super) index: Option<u64>,
    /// The store's revision after it. `None`: the end of the database is lost.
    pub(super) revision: Option<u64>,
}

impl AppliedIndex {
    /// By the most advanced replica whose end was read and that the log continues. If there is none, by the most advanced of all.
    pub(super) fn from_replicas(replicas: &[Replica<'_>], first_wal_index: u64) -> Self {
        let known = replicas.iter().filter(|replica| replica.applied > 0);
        let continues = |replica: &Replica<'_>| replica.has_end() && first_wal_index <= replica.applied + 1;
        let Some(best) = known.max_by_key(|replica| (continues(replica), replica.applied)) else {
            let is_empty = replicas.iter().all(|replica| replica.revisions.is_empty());
            return Self { index: is_empty.then_some(0), revision: None };
        };
        let last = best.revisions.last();
        if !best.has_end() && replicas.iter().any(|replica| replica.applied == 0 && replica.revisions.last() > last) {
            return Self::default();
        }
        // A compaction may have dropped the last entry.
        let revision = last.map_or(0, |last| last.main).max(best.compacted).max(best.scheduled).max(1);
        Self { index: Some(best.applied), revision: best.has_end().then_some(revision) }
    }
}

/// One replica of the database.
pub(super) struct Replica<'a> {
    pub(super) database: DamagedDatabase<'a, FileSource>,
    /// The pages that its tree refers to.
    pub(super) visited: Visited,
    /// All readable revisions, in order.
    pub(super) revisions: Vec<Revision>,
    pub(super) gaps: Vec<RevisionRange>,
    /// The gaps below a lost branch.
    pub(super) branch_gaps: Vec<RevisionRange>,
    /// The gaps of damaged leaves, before they were merged.
    leaf_gaps: Vec<RevisionRange>,
    /// The number of leaves with readable revisions.
    leaves: u64,
    /// Its gaps, and everything after its last entry.
    pub(super) unknown: Vec<RevisionRange>,
    pub(super) lists_all_buckets: bool,
    pub(super) damaged_pages: u64,
    /// The revision up to which its history was dropped.
    pub(super) compacted: u64,
    /// The same of a compaction that may not be finished.
    scheduled: u64,
    /// The last entry of the log that it has applied; 0: not known.
    pub(super) applied: u64,
    pub(super) small_buckets: BTreeMap<Vec<u8>, SmallBucket>,
}

impl<'a> Replica<'a> {
    /// Reads the tree of the last transaction. Buckets that are lost there are read from the tree of the transaction before.
    pub(super) fn read(source: &'a FileSource, number: usize, found: &mut AllEntries) -> Self {
        let database = DamagedDatabase::open(source);
        let mut replica = Self {
            visited: database.new_visited_set(),
            database,
            revisions: Vec::new(),
            gaps: vec![RevisionRange::ALL],
            branch_gaps: vec![RevisionRange::ALL],
            leaf_gaps: Vec::new(),
            leaves: 0,
            unknown: Vec::new(),
            lists_all_buckets: false,
            damaged_pages: 0,
            compacted: 0,
            scheduled: 0,
            applied: 0,
            small_buckets: BTreeMap::new(),
        };

        let mut has_keys = false;
        let mut meta_age = 0;
        let mut keys_age = 0;
        for (age, tree) in replica.database.trees.iter().enumerate() {
            let mut visited = replica.database.new_visited_set();
            let (buckets, gaps) = tree.salvage_buckets(&mut visited);
            if age == 0 {
                replica.damaged_pages += gaps.len() as u64;
            }
            replica.lists_all_buckets |= gaps.is_empty();

            for bucket in &buckets {
                let is_known = replica.small_buckets.get(&bucket.name).is_some_and(|small| small.complete);
                if bucket.name == KEYS || age > 0 && is_known {
                    continue;
                }
                let mut entries = BTreeMap::new();
                let gaps = tree.salvage_keys(bucket, &mut visited, &mut |item| {
                    entries.insert(item.key.to_vec(), item.value.to_vec());
                    ValueCheck::Plausible
                });
                if age == 0 {
                    replica.damaged_pages += gaps.len() as u64;
                }
                let complete = gaps.is_empty();
                if complete || !replica.small_buckets.contains_key(&bucket.name) {
                    if bucket.name == b"meta" {
                        meta_age = age;
                    }
                    replica.small_buckets.insert(bucket.name.clone(), SmallBucket { entries, complete });
                }
            }

            let Some(keys) = buckets.iter().find(|bucket| bucket.name == KEYS).filter(|_| !has_keys) else {
                continue;
            };
            has_keys = true;
            keys_age = age;
            let mut last_leaf = None;
            let gaps = tree.salvage_keys(keys, &mut visited, &mut |item| {
                let Some(entry) = KeyEntry::parse_if_intact(&item) else { return ValueCheck::Corrupt };
                replica.leaves += u64::from(last_leaf.replace(item.page) != Some(item.page));
                let position = EntryPosition { replica: number, page: item.page, number: item.number };
                replica.revisions.push(entry.revision);
                found.add(&entry, position);
                ValueCheck::Plausible
            });
            replica.damaged_pages += gaps.len() as u64;

            // An overwritten key at the end of the tree may be any number, because no later key limits it.
            let end = replica
                .revisions
                .last()
                .map_or(RevisionRange::ALL.from, |last| Revision { sub: last.sub.saturating_add(1), ..*last });
            let to_range = |gap: &Gap| RevisionRange::from_gap(gap).open_from(end);
            // The earlier tree lacks the entries of the last transaction.
            let last_transaction = (age > 0).then_some(RevisionRange::after(end));
            replica.leaf_gaps = gaps.iter().filter(|gap| !gap.is_branch).map(to_range).collect();
            replica.gaps = merge(gaps.iter().map(to_range).chain(last_transaction).collect());
            replica.branch_gaps = merge(gaps.iter().filter(|gap| gap.is_branch).map(to_range).collect());
            replica.visited = visited;
        }

        replica.damaged_pages += u64::from(!has_keys);
        replica.read_meta();
        if meta_age > keys_age {
            // The keys are newer than this index.
            replica.applied = 0;
        }

        let after_last = replica.revisions.last().map(|last| RevisionRange::after(*last));
        replica.unknown = merge(replica.gaps.iter().copied().chain(after_last).collect());
        replica
    }

    fn read_meta(&mut self) {
        let number = |name: &[u8]| {
            let meta = self.small_buckets.get(&b"meta"[..])?;
            meta.entries.get(name)?.get(..8).and_then(parse_u64_be)
        };
        self.compacted = number(b"finishedCompactRev").unwrap_or_default();
        self.scheduled = number(b"scheduledCompactRev").unwrap_or_default();
        self.applied = number(b"consistent_index").unwrap_or_default();
    }

    /// An upper bound of the number of entries in the database.
    pub(super) fn capacity(&self) -> u64 {
        self.database.full_size() / MIN_ENTRY_SIZE
    }

    /// Estimates the number of entries in a lost range from its damaged leaves, assuming that they were as full as the readable ones.
    pub(super) fn estimate_from_pages(&self, lost: RevisionRange) -> u64 {
        let pages = self.leaf_gaps.iter().filter(|gap| !intersect(&[**gap], &[lost]).is_empty()).count();
        let per_page = (self.revisions.len() as u64).div_ceil(self.leaves.max(1));
        (pages as u64 * per_page).max(1)
    }

    /// Whether its last entry was read.
    fn has_end(&self) -> bool {
        self.gaps.iter().all(|gap| gap.below.is_some())
    }

    /// Whether a compaction dropped this revision: it is neither in the tree nor in an unknown part.
    pub(super) fn has_dropped(&self, revision: Revision) -> bool {
        revision.main <= self.compacted
            && self.revisions.binary_search(&revision).is_err()
            && !self.unknown.iter().any(|span| span.contains(revision))
    }
}
