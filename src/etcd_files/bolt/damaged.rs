//! Reads a damaged database as far as possible. Every page is checked separately, and the range between readable ones is reported as a gap.

use super::super::source::ReadAt;
use super::page::{LeafElement, Page, PageKind};
use super::walk::{Bounds, Visited, page_count, parse_bucket};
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
    pub is_branch: bool,
}

/// A key with its value, and their position.
#[derive(Clone, Copy)]
pub struct Item<'b> {
    pub key: &'b [u8],
    pub value: &'b [u8],
    pub page: u64,
    /// The entry's number on the page. In an inline bucket, it comes from `inline_entry_number`.
    pub number: usize,
    /// Bytes from the beginning of the page to the value.
    pub value_offset: usize,
    /// The rest of the page after the value.
    pub after: &'b [u8],
}

impl<'b> Item<'b> {
    fn new(page: u64, number: usize, leaf: &LeafElement<'b>) -> Self {
        Self {
            key: leaf.key,
            value: leaf.value,
            page,
            number,
            value_offset: leaf.key_offset + leaf.key.len(),
            after: leaf.after,
        }
    }
}

/// Whether the value of an entry can be what etcd has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueCheck {
    Plausible,
    Corrupt,
}

type ItemVisitor<'v> = &'v mut dyn FnMut(Item<'_>) -> ValueCheck;

fn inline_entry_number(bucket_offset: usize, number: usize) -> usize {
    bucket_offset << 16 | number
}

/// A database that may lack any of its parts.
pub struct DamagedDatabase<'a, S: ?Sized> {
    /// The tree of the last transaction, then that of the one before it, if their meta pages are valid.
    pub trees: Vec<Database<'a, S>>,
    /// Gives access to pages that no tree refers to.
    pages: Database<'a, S>,
}

impl<'a, S: ReadAt + ?Sized> DamagedDatabase<'a, S> {
    pub fn open(source: &'a S) -> Self {
        let metas = meta::read_all_valid(source);
        let page_size = metas.first().map_or_else(|| meta::guess_page_size(source), |meta| meta.page_size);
        let pages_in_file = source.size().div_ceil(u64::from(page_size));
        let high_water = metas.iter().map(|meta| meta.high_water).max().unwrap_or(pages_in_file).max(3);
        let all_pages = Meta { page_size, root: 0, freelist: 0, high_water, transaction: 0 };
        Self {
            trees: metas.into_iter().map(|meta| Database { source, meta }).collect(),
            pages: Database { source, meta: all_pages },
        }
    }

    pub fn new_visited_set(&self) -> Visited {
        self.pages.new_visited_set()
    }

    /// The size in bytes, including pages that a truncated file has lost.
    pub fn full_size(&self) -> u64 {
        self.pages.meta.high_water.saturating_mul(self.pages.meta.page_size.into())
    }

    /// Visits the entries of each valid leaf that no visited page refers to. Such leaves belong to a lost part of the tree, or are outdated.
    pub fn for_each_unreferenced_leaf(&self, visited: &Visited, mut visit: impl FnMut(&[Item<'_>])) {
        let mut buffer = Vec::new();
        for id in 2..self.pages.meta.high_water {
            if !visited.contains(id)
                && let Ok(page) = self.pages.read_page(id, &mut buffer)
                && page.kind == PageKind::Leaf
            {
                let end = id + page_count(&page, self.pages.meta.page_size);
                let leaves = page.leaves().enumerate();
                let items: Result<Vec<_>, _> =
                    leaves.map(|(number, leaf)| leaf.map(|leaf| Item::new(id, number, &leaf))).collect();
                let is_free = (id..end).all(|id| !visited.contains(id));
                if let Some(items) = items.ok().filter(|items| is_free && !items.is_empty()) {
                    visit(&items);
                }
            }
        }
    }

    /// Reads a leaf again, and visits all its entries, including those of inline buckets.
    pub fn read_leaf(&self, id: u64, buffer: &mut Vec<u8>, mut visit: impl FnMut(Item<'_>)) {
        let Ok(page) = self.pages.read_page(id, buffer) else { return };
        for (number, leaf) in page.leaves().enumerate() {
            let Ok(leaf) = leaf else { continue };
            visit(Item::new(id, number, &leaf));
            if leaf.is_bucket
                && let Ok(bucket) = parse_bucket(id, &leaf)
                && let Ok(page) = Page::inline(id, &bucket.inline)
            {
                for (number, leaf) in page.leaves().enumerate() {
                    if let Ok(leaf) = leaf {
                        visit(Item::new(id, inline_entry_number(bucket.offset, number), &leaf));
                    }
                }
            }
        }
    }
}

struct DamagedWalk<'r> {
    visited: &'r mut Visited,
    visit: ItemVisitor<'r>,
    gaps: Vec<Gap>,
    /// The depth of each gap.
    gap_depths: Vec<usize>,
    /// The depth of the leaves, once one was read.
    leaf_depth: Option<usize>,
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// Returns the readable buckets, and the gaps that may contain others.
    pub fn salvage_buckets(&self, visited: &mut Visited) -> (Vec<Bucket>, Vec<Gap>) {
        let mut buckets = Vec::new();
        let gaps = self.salvage_tree(self.meta.root, visited, &mut |_| ValueCheck::Plausible, &mut buckets);
        (buckets, gaps)
    }

    /// Visits every readable key of the bucket, and returns the gaps between them.
    pub fn salvage_keys(&self, bucket: &Bucket, visited: &mut Visited, visit: ItemVisitor<'_>) -> Vec<Gap> {
        if bucket.root != 0 {
            return self.salvage_tree(bucket.root, visited, visit, &mut Vec::new());
        }

        let mut visit_inline =
            |item: Item<'_>| visit(Item { number: inline_entry_number(bucket.offset, item.number), ..item });
        let mut walk = DamagedWalk::new(visited, &mut visit_inline);
        match Page::inline(bucket.page, &bucket.inline) {
            Ok(page) => walk.visit_leaf(&page, 0, Bounds::ALL, &mut Vec::new()),
            Err(damage) => walk.add_gap(bucket.page, 0, Bounds::ALL, damage.reason),
        }
        walk.gaps
    }

    fn salvage_tree(
        &self,
        root: u64,
        visited: &mut Visited,
        visit: ItemVisitor<'_>,
        buckets: &mut Vec<Bucket>,
    ) -> Vec<Gap> {
        let mut walk = DamagedWalk::new(visited, visit);
        self.salvage_subtree(root, 0, Bounds::ALL, &mut walk, buckets);

        // All leaves of a tree are at the same depth.
        for (gap, depth) in walk.gaps.iter_mut().zip(&walk.gap_depths) {
            gap.is_branch = Some(*depth) != walk.leaf_depth;
        }
        walk.gaps
    }

    fn salvage_subtree(
        &self,
        id: u64,
        depth: usize,
        bounds: Bounds<'_>,
        walk: &mut DamagedWalk<'_>,
        buckets: &mut Vec<Bucket>,
    ) {
        let mut buffer = Vec::new();
        let page = match self.read_page(id, &mut buffer) {
            Ok(page) if depth < MAX_DEPTH => page,
            Ok(_) => return walk.add_gap(id, depth, bounds, "the tree is deeper than any".to_owned()),
            Err(damage) => return walk.add_gap(id, depth, bounds, damage.reason),
        };

        let end = id + page_count(&page, self.meta.page_size);
        if (id..end).any(|id| walk.visited.contains(id)) {
            return walk.add_gap(id, depth, bounds, "is referred to twice".to_owned());
        }
        for id in id..end {
            // This cannot fail: the pages were just found to be unvisited.
            let _marked = walk.visited.mark(id);
        }

        if page.kind == PageKind::Leaf {
            walk.leaf_depth = Some(depth);
            return walk.visit_leaf(&page, depth, bounds, buckets);
        }

        let children: Vec<Option<(&[u8], u64)>> =
            page.branches().map(|child| child.ok().map(|child| (child.key, child.child))).collect();
        let keys: Vec<Option<&[u8]>> = children.iter().map(|child| child.map(|(key, _)| key)).collect();
        let is_intact = mark_intact_keys(&keys, bounds);
        let intact_key = |index: usize| keys[index].filter(|_| is_intact[index]);
        for (index, child) in children.iter().enumerate() {
            let around = Bounds {
                from: (0..=index).rev().find_map(intact_key).unwrap_or(bounds.from),
                below: (index + 1..keys.len()).find_map(intact_key).or(bounds.below),
            };
            match child {
                // The first key of a branch only repeats the start of its range.
                Some((_, child)) => {
                    let from = if index == 0 { bounds.from } else { around.from };
                    self.salvage_subtree(*child, depth + 1, Bounds { from, ..around }, walk, buckets);
                }
                None => walk.add_gap(id, depth, around, "refers to pages in disorder".to_owned()),
            }
        }
    }
}

/// Marks the keys of a branch that are probably intact: the longest sequence that is in order and within the bounds. An overwritten key may have
/// any value.
fn mark_intact_keys(keys: &[Option<&[u8]>], bounds: Bounds<'_>) -> Vec<bool> {
    let keys: Vec<Option<&[u8]>> = keys.iter().map(|key| key.filter(|key| bounds.contains(key))).collect();
    if keys.iter().all(Option::is_some) && keys.is_sorted_by(|one, next| one < next) {
        return vec![true; keys.len()];
    }

    let mut sequences: Vec<OrderedSequence> = Vec::new();
    for (index, key) in keys.iter().enumerate() {
        let smaller = (0..index).filter(|before| key.is_some() && keys[*before].is_some() && keys[*before] < *key);
        // Of several with the same length, the first one.
        let previous = smaller.rev().max_by_key(|before| sequences[*before].length);
        let length = previous.map_or(0, |previous| sequences[previous].length) + usize::from(key.is_some());
        sequences.push(OrderedSequence { length, previous });
    }

    let mut is_intact = vec![false; keys.len()];
    let mut next = (0..keys.len()).filter(|index| keys[*index].is_some()).max_by_key(|index| sequences[*index].length);
    while let Some(index) = next {
        is_intact[index] = true;
        next = sequences[index].previous;
    }
    is_intact
}

/// The longest ordered sequence that ends with one key.
struct OrderedSequence {
    length: usize,
    /// The index of the key before that one.
    previous: Option<usize>,
}

impl<'r> DamagedWalk<'r> {
    fn new(visited: &'r mut Visited, visit: ItemVisitor<'r>) -> Self {
        Self { visited, visit, gaps: Vec::new(), gap_depths: Vec::new(), leaf_depth: None }
    }

    fn add_gap(&mut self, page: u64, depth: usize, bounds: Bounds<'_>, reason: String) {
        self.gap_depths.push(depth);
        self.gaps.push(Gap {
            is_branch: false,
            page,
            from: bounds.from.to_vec(),
            below: bounds.below.map(<[u8]>::to_vec),
            reason,
        });
    }

    /// Each entry is checked separately: an invalid one leaves a gap up to the next valid one.
    fn visit_leaf(&mut self, page: &Page<'_>, depth: usize, bounds: Bounds<'_>, buckets: &mut Vec<Bucket>) {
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
                match parse_bucket(page.id, &leaf) {
                    Ok(found) => buckets.push(found),
                    Err(damage) => {
                        invalid.add(None, damage.reason);
                        continue;
                    }
                }
            } else if (self.visit)(Item::new(page.id, number, &leaf)) == ValueCheck::Corrupt {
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
        let from = before.map_or_else(|| bounds.from.to_vec(), successor_key);
        let has_ends = !from.is_empty() && bounds.below.is_some();
        let in_order = invalid.keys.is_sorted() && invalid.keys.last().map(Vec::as_slice) < bounds.below;
        if invalid.has_lost_keys || !has_ends || !in_order {
            return self.add_gap(page, depth, Bounds { from: &from, ..bounds }, reason);
        }
        for key in invalid.keys {
            let below = successor_key(&key);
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

/// The smallest key after `key`.
fn successor_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
