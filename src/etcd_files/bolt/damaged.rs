//! Reads a damaged database as far as possible. Every page is checked separately, and the range between readable ones is reported as a gap.

use super::super::source::ReadAt;
use super::page::{LeafElement, Page, PageKind};
use super::walk::{Bounds, Visited, bucket, page_count};
use super::{Bucket, Database, MAX_DEPTH, Meta, meta};

/// A range of keys that could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The page that is damaged.
    pub page: u64,
    /// The first key that may be missing.
    pub from: Vec<u8>,
    /// All missing keys are below this; `None`: up to the end.
    pub below: Option<Vec<u8>>,
    pub reason: String,
    /// The damaged page was a branch, whose leaves may still be in the file.
    pub branch: bool,
}

/// A key with its value, and their position.
#[derive(Clone, Copy)]
pub struct Item<'b> {
    pub key: &'b [u8],
    pub value: &'b [u8],
    pub page: u64,
    /// The entry's number on the page. One of a bucket that is inside of the page has a number from `number_inside`.
    pub number: usize,
    /// Bytes from the beginning of the page to the value.
    pub at: usize,
    /// The rest of the page after the value.
    pub after: &'b [u8],
}

impl<'b> Item<'b> {
    fn new(page: u64, number: usize, leaf: &LeafElement<'b>) -> Self {
        Self { key: leaf.key, value: leaf.value, page, number, at: leaf.at + leaf.key.len(), after: leaf.after }
    }
}

/// Takes a key with its value; `false`: the value cannot be right.
type KeyTaker<'t> = &'t mut dyn FnMut(Item<'_>) -> bool;

/// The number of an entry in a bucket that begins at `at` inside of the page.
fn number_inside(at: usize, number: usize) -> usize {
    at << 16 | number
}

/// A database that may lack any of its parts.
pub struct DamagedDatabase<'a, S: ?Sized> {
    /// The tree of the last transaction, then that of the one before it, if their meta pages are valid.
    pub trees: Vec<Database<'a, S>>,
    /// Gives access to pages that no tree refers to.
    pages: Database<'a, S>,
}

impl<'a, S: ReadAt + ?Sized> DamagedDatabase<'a, S> {
    pub fn of(source: &'a S) -> Self {
        let metas = meta::all(source);
        let page_size = metas.first().map_or_else(|| meta::guess_page_size(source), |meta| meta.page_size);
        let there = source.size().div_ceil(u64::from(page_size));
        let known = metas.iter().map(|meta| meta.high_water).max();
        let all = Meta { page_size, root: 0, freelist: 0, high_water: known.unwrap_or(there).max(3), transaction: 0 };
        Self {
            trees: metas.into_iter().map(|meta| Database { source, meta }).collect(),
            pages: Database { source, meta: all },
        }
    }

    pub fn nothing_visited(&self) -> Visited {
        self.pages.nothing_visited()
    }

    /// The size in bytes, including pages that a truncated file has lost.
    pub fn full_size(&self) -> u64 {
        self.pages.meta.high_water.saturating_mul(self.pages.meta.page_size.into())
    }

    /// Passes on the entries of each valid leaf that no visited page refers to. Such leaves belong to a lost part of the tree, or are outdated.
    pub fn unreferenced_leaves(&self, visited: &Visited, mut take: impl FnMut(&[Item<'_>])) {
        let mut buffer = Vec::new();
        for id in 2..self.pages.meta.high_water {
            if !visited.has(id)
                && let Ok(page) = self.pages.read_page(id, &mut buffer)
                && page.kind == PageKind::Leaf
            {
                let end = id + page_count(&page, self.pages.meta.page_size);
                let leaves = page.leaves().enumerate();
                let items: Result<Vec<_>, _> =
                    leaves.map(|(number, leaf)| leaf.map(|leaf| Item::new(id, number, &leaf))).collect();
                let is_free = (id..end).all(|id| !visited.has(id));
                if let Some(items) = items.ok().filter(|items| is_free && !items.is_empty()) {
                    take(&items);
                }
            }
        }
    }

    /// Reads a leaf again, and passes on all its entries, also those of buckets inside of it.
    pub fn read_leaf(&self, id: u64, buffer: &mut Vec<u8>, mut take: impl FnMut(Item<'_>)) {
        let Ok(page) = self.pages.read_page(id, buffer) else { return };
        for (number, leaf) in page.leaves().enumerate() {
            let Ok(leaf) = leaf else { continue };
            take(Item::new(id, number, &leaf));
            if leaf.is_bucket
                && let Ok(bucket) = bucket(id, &leaf)
                && let Ok(page) = Page::inline(id, &bucket.inline)
            {
                for (number, leaf) in page.leaves().enumerate() {
                    if let Ok(leaf) = leaf {
                        take(Item::new(id, number_inside(bucket.index, number), &leaf));
                    }
                }
            }
        }
    }
}

const DISORDER: &str = "refers to pages in disorder";

struct DamagedReading<'r> {
    visited: &'r mut Visited,
    take: KeyTaker<'r>,
    gaps: Vec<Gap>,
    /// The depth of each gap.
    gap_depths: Vec<usize>,
    /// The depth of the leaves, once one was read.
    leaf_depth: Option<usize>,
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// The readable buckets, and the gaps that may contain others.
    pub fn readable_buckets(&self, visited: &mut Visited) -> (Vec<Bucket>, Vec<Gap>) {
        let mut found = Vec::new();
        let gaps = self.readable(self.meta.root, visited, &mut |_| true, &mut found);
        (found, gaps)
    }

    /// Passes on every readable key of the bucket, and returns the gaps between them.
    pub fn readable_keys(&self, bucket: &Bucket, visited: &mut Visited, take: KeyTaker<'_>) -> Vec<Gap> {
        if bucket.root != 0 {
            return self.readable(bucket.root, visited, take, &mut Vec::new());
        }
        let mut numbered = |item: Item<'_>| take(Item { number: number_inside(bucket.index, item.number), ..item });
        let mut reading = DamagedReading::new(visited, &mut numbered);
        match Page::inline(bucket.page, &bucket.inline) {
            Ok(page) => reading.leaf(&page, 0, Bounds::ALL, &mut Vec::new()),
            Err(damage) => reading.add_gap(bucket.page, 0, Bounds::ALL, damage.reason),
        }
        reading.gaps
    }

    fn readable(&self, root: u64, visited: &mut Visited, take: KeyTaker<'_>, buckets: &mut Vec<Bucket>) -> Vec<Gap> {
        let mut reading = DamagedReading::new(visited, take);
        self.readable_below(root, 0, Bounds::ALL, &mut reading, buckets);
        // All leaves of a tree are at the same depth.
        for (gap, depth) in reading.gaps.iter_mut().zip(&reading.gap_depths) {
            gap.branch = Some(*depth) != reading.leaf_depth;
        }
        reading.gaps
    }

    fn readable_below(
        &self,
        id: u64,
        depth: usize,
        bounds: Bounds<'_>,
        reading: &mut DamagedReading<'_>,
        buckets: &mut Vec<Bucket>,
    ) {
        let mut buffer = Vec::new();
        let page = match self.read_page(id, &mut buffer) {
            Ok(page) if depth < MAX_DEPTH => page,
            Ok(_) => return reading.add_gap(id, depth, bounds, "the tree is deeper than any".to_owned()),
            Err(damage) => return reading.add_gap(id, depth, bounds, damage.reason),
        };

        let end = id + page_count(&page, self.meta.page_size);
        if (id..end).any(|id| reading.visited.has(id)) {
            return reading.add_gap(id, depth, bounds, "is referred to twice".to_owned());
        }
        for id in id..end {
            // This cannot fail: the pages were just found to be unvisited.
            let _marked = reading.visited.mark(id);
        }

        if page.kind == PageKind::Leaf {
            reading.leaf_depth = Some(depth);
            return reading.leaf(&page, depth, bounds, buckets);
        }

        let children: Vec<Option<(&[u8], u64)>> =
            page.branches().map(|child| child.ok().map(|child| (child.key, child.child))).collect();
        let keys: Vec<Option<&[u8]>> = children.iter().map(|child| child.map(|(key, _)| key)).collect();
        let sound = intact_keys(&keys, bounds);
        for (place, child) in children.iter().enumerate() {
            let key = |place: usize| keys[place].filter(|_| sound[place]);
            let around = Bounds {
                from: (0..=place).rev().find_map(key).unwrap_or(bounds.from),
                below: (place + 1..keys.len()).find_map(key).or(bounds.below),
            };
            match child {
                // The first key of a branch only repeats the start of its range.
                Some((_, child)) => {
                    let from = if place == 0 { bounds.from } else { around.from };
                    self.readable_below(*child, depth + 1, Bounds { from, ..around }, reading, buckets);
                }
                None => reading.add_gap(id, depth, around, DISORDER.to_owned()),
            }
        }
    }
}

/// Marks the keys of a branch that are probably intact: the longest sequence that is in order and within the bounds. An overwritten key may have
/// any value.
fn intact_keys(keys: &[Option<&[u8]>], bounds: Bounds<'_>) -> Vec<bool> {
    let keys: Vec<Option<&[u8]>> = keys.iter().map(|key| key.filter(|key| bounds.contains(key))).collect();
    if keys.iter().all(Option::is_some) && keys.is_sorted_by(|one, next| one < next) {
        return vec![true; keys.len()];
    }
    // For each key: the length of the longest ordered sequence that ends with it, and the position of the key before it.
    let mut runs: Vec<(usize, Option<usize>)> = Vec::new();
    for (place, key) in keys.iter().enumerate() {
        let before = (0..place).filter(|before| key.is_some() && keys[*before].is_some() && keys[*before] < *key);
        // Of several with the same length, the first one.
        let best = before.rev().max_by_key(|before| runs[*before].0);
        runs.push((best.map_or(0, |best| runs[best].0) + usize::from(key.is_some()), best));
    }
    let mut sound = vec![false; keys.len()];
    let mut next = (0..keys.len()).filter(|place| keys[*place].is_some()).max_by_key(|place| runs[*place].0);
    while let Some(place) = next {
        sound[place] = true;
        next = runs[place].1;
    }
    sound
}

impl<'r> DamagedReading<'r> {
    fn new(visited: &'r mut Visited, take: KeyTaker<'r>) -> Self {
        Self { visited, take, gaps: Vec::new(), gap_depths: Vec::new(), leaf_depth: None }
    }

    fn add_gap(&mut self, page: u64, depth: usize, bounds: Bounds<'_>, reason: String) {
        self.gap_depths.push(depth);
        self.gaps.push(Gap {
            branch: false,
            page,
            from: bounds.from.to_vec(),
            below: bounds.below.map(<[u8]>::to_vec),
            reason,
        });
    }

    /// Reads a leaf. Each entry is checked separately: an invalid one leaves a gap up to the next valid one.
    fn leaf(&mut self, page: &Page<'_>, depth: usize, bounds: Bounds<'_>, buckets: &mut Vec<Bucket>) {
        let mut before: Option<Vec<u8>> = None;
        let mut invalid = InvalidEntries::default();
        for (number, leaf) in page.leaves().enumerate() {
            let leaf = match leaf {
                Ok(leaf) => leaf,
                Err(damage) => {
                    invalid.add(None, damage.reason);
                    continue;
                }
            };
            if !bounds.contains(leaf.key) || before.as_deref().is_some_and(|before| leaf.key <= before) {
                invalid.add(None, "its keys are out of order".to_owned());
                continue;
            }
            if leaf.is_bucket {
                match bucket(page.id, &leaf) {
                    Ok(found) => buckets.push(found),
                    Err(damage) => {
                        invalid.add(None, damage.reason);
                        continue;
                    }
                }
            } else if !(self.take)(Item::new(page.id, number, &leaf)) {
                invalid.add(Some(leaf.key), "holds a value that cannot be right".to_owned());
                continue;
            }

            let up_to_here = Bounds { below: Some(leaf.key), ..bounds };
            self.add_gaps(page.id, depth, std::mem::take(&mut invalid), before.as_deref(), up_to_here);
            before = Some(leaf.key.to_vec());
        }
        self.add_gaps(page.id, depth, invalid, before.as_deref(), bounds);
    }

    /// Adds gaps for the invalid entries between two valid ones. An overwritten entry may have any key, so its key is used only if it is in
    /// order.
    fn add_gaps(
        &mut self,
        page: u64,
        depth: usize,
        invalid: InvalidEntries,
        before: Option<&[u8]>,
        bounds: Bounds<'_>,
    ) {
        let Some(reason) = invalid.reason else { return };
        let from = after(before, bounds.from);
        let has_ends = !from.is_empty() && bounds.below.is_some();
        let in_order = invalid.keys.is_sorted() && invalid.keys.last().map(Vec::as_slice) < bounds.below;
        if invalid.has_lost_keys || !has_ends || !in_order {
            return self.add_gap(page, depth, Bounds { from: &from, ..bounds }, reason);
        }
        for key in invalid.keys {
            let below = [&key[..], &[0]].concat();
            let only = Bounds { from: &key, below: Some(&below) };
            self.add_gap(page, depth, only, reason.clone());
        }
    }
}

/// Consecutive entries that are invalid.
#[derive(Default)]
struct InvalidEntries {
    /// The fault of the first one.
    reason: Option<String>,
    /// Keys of entries whose value cannot be right.
    keys: Vec<Vec<u8>>,
    /// The key of one of them could not be read.
    has_lost_keys: bool,
}

impl InvalidEntries {
    fn add(&mut self, key: Option<&[u8]>, reason: String) {
        self.reason.get_or_insert(reason);
        match key {
            Some(key) => self.keys.push(key.to_vec()),
            None => self.has_lost_keys = true,
        }
    }
}

/// The smallest key after `key`; without one, `from`.
fn after(key: Option<&[u8]>, from: &[u8]) -> Vec<u8> {
    key.map_or_else(|| from.to_vec(), |key| [key, &[0]].concat())
}
