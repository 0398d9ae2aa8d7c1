//! Walks whole trees in key order and visits each page once.

use std::mem;

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::page::{LeafElement, Page, PageKind};
use super::{Bucket, Database, MAX_DEPTH, u64_at};

/// The pages that were visited, one bit each.
pub struct Visited(Vec<u64>);

impl Visited {
    pub(super) fn contains(&self, id: u64) -> bool {
        let word = usize::try_from(id / 64).unwrap_or(usize::MAX);
        self.0.get(word).is_some_and(|word| word & (1 << (id % 64)) != 0)
    }

    pub(super) fn mark(&mut self, id: u64) -> Result<(), Damage> {
        let word = usize::try_from(id / 64).unwrap_or(usize::MAX);
        let bit = 1 << (id % 64);
        match self.0.get_mut(word) {
            Some(word) if *word & bit == 0 => {
                *word |= bit;
                Ok(())
            }
            _ => Err(Damage::page(id, "is referred to twice")),
        }
    }
}

/// Takes the number of a page and one of its entries.
type Visit<'v> = &'v mut dyn FnMut(u64, &LeafElement<'_>) -> Result<(), Damage>;

/// The position of a walk.
struct Walk<'w> {
    visited: &'w mut Visited,
    /// One for each level, reused for each page.
    buffers: Vec<Vec<u8>>,
    previous_key: Option<Vec<u8>>,
    visit: Visit<'w>,
}

/// The range of keys that a page may have.
#[derive(Clone, Copy)]
pub(super) struct Bounds<'k> {
    pub(super) from: &'k [u8],
    pub(super) below: Option<&'k [u8]>,
}

impl Bounds<'_> {
    pub(super) const ALL: Bounds<'static> = Bounds { from: &[], below: None };

    pub(super) fn contains(self, key: &[u8]) -> bool {
        key >= self.from && self.below.is_none_or(|below| key < below)
    }
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    pub fn new_visited_set(&self) -> Visited {
        let words = usize::try_from(self.meta.high_water / 64 + 1).unwrap_or(usize::MAX);
        Visited(vec![0; words])
    }

    /// The buckets, in the order of their names.
    pub fn read_buckets(&self, visited: &mut Visited) -> Result<Vec<Bucket>, Damage> {
        let mut found = Vec::new();
        self.walk_tree(self.meta.root, visited, &mut |page, leaf| {
            if !leaf.is_bucket {
                return Err(Damage::page(page, "holds a key among the buckets"));
            }
            found.push(parse_bucket(page, leaf)?);
            Ok(())
        })?;
        Ok(found)
    }

    /// Visits each page number, key and value of a bucket, in the order of the keys.
    pub fn walk_bucket(
        &self,
        bucket: &Bucket,
        visited: &mut Visited,
        mut visit: impl FnMut(u64, &[u8], &[u8]) -> Result<(), Damage>,
    ) -> Result<(), Damage> {
        let mut visit = |page: u64, leaf: &LeafElement<'_>| {
            if leaf.is_bucket {
                return Err(Damage::page(page, "holds a bucket inside a bucket, which etcd never has"));
            }
            visit(page, leaf.key, leaf.value)
        };
        if bucket.root != 0 {
            return self.walk_tree(bucket.root, visited, &mut visit);
        }
        let mut walk = Walk { visited, buffers: Vec::new(), previous_key: None, visit: &mut visit };
        walk.visit_leaf(&Page::inline(bucket.page, &bucket.inline)?, Bounds::ALL)
    }

    fn walk_tree(&self, root: u64, visited: &mut Visited, visit: Visit<'_>) -> Result<(), Damage> {
        let mut walk = Walk { visited, buffers: vec![Vec::new(); MAX_DEPTH], previous_key: None, visit };
        self.descend(&mut walk, root, 0, Bounds::ALL)
    }

    fn descend(&self, walk: &mut Walk<'_>, id: u64, depth: usize, bounds: Bounds<'_>) -> Result<(), Damage> {
        let Some(buffer) = walk.buffers.get_mut(depth) else {
            return Err(Damage::page(id, "the tree is deeper than any"));
        };
        let mut buffer = mem::take(buffer);
        let result = self.walk_node(walk, &mut buffer, id, depth, bounds);
        walk.buffers[depth] = buffer;
        result
    }

    fn walk_node(
        &self,
        walk: &mut Walk<'_>,
        buffer: &mut Vec<u8>,
        id: u64,
        depth: usize,
        bounds: Bounds<'_>,
    ) -> Result<(), Damage> {
        let page = self.read_page(id, buffer)?;
        for id in id..id + page_count(&page, self.meta.page_size).max(1) {
            walk.visited.mark(id)?;
        }
        if page.kind == PageKind::Leaf {
            return walk.visit_leaf(&page, bounds);
        }

        let mut children = page.branches().peekable();
        let mut before: Option<&[u8]> = None;
        while let Some(child) = children.next() {
            let child = child?;
            if !bounds.contains(child.key) || before.is_some_and(|before| child.key <= before) {
                return Err(Damage::page(id, "its keys are out of order"));
            }
            let below = match children.peek() {
                Some(Ok(next)) => Some(next.key),
                Some(Err(damage)) => return Err(damage.clone()),
                None => bounds.below,
            };
            before = Some(child.key);
            let bounds = Bounds { from: child.key, below };
            self.descend(walk, child.child, depth + 1, bounds)?;
        }
        Ok(())
    }
}

/// The number of pages that a page takes with its overflow.
pub(super) fn page_count(page: &Page<'_>, page_size: u32) -> u64 {
    page.length() as u64 / u64::from(page_size)
}

impl Walk<'_> {
    fn visit_leaf(&mut self, page: &Page<'_>, bounds: Bounds<'_>) -> Result<(), Damage> {
        let mut last: Option<&[u8]> = None;
        for leaf in page.leaves() {
            let leaf = leaf?;
            let is_ascending = match last {
                Some(last) => leaf.key > last,
                None => self.previous_key.as_deref().is_none_or(|before| leaf.key > before),
            };
            if !bounds.contains(leaf.key) || !is_ascending {
                return Err(Damage::page(page.id, "its keys are out of order"));
            }
            last = Some(leaf.key);
            (self.visit)(page.id, &leaf)?;
        }
        if let Some(last) = last {
            let before = self.previous_key.get_or_insert_default();
            before.clear();
            before.extend_from_slice(last);
        }
        Ok(())
    }
}

/// Reads a bucket from its entry: the root page of its tree, then a sequence. A small bucket has its tree right behind them.
pub(super) fn parse_bucket(page: u64, leaf: &LeafElement<'_>) -> Result<Bucket, Damage> {
    const BUCKET_HEADER_SIZE: usize = 16;
    if leaf.value.len() < BUCKET_HEADER_SIZE {
        return Err(Damage::page(page, "holds a bucket that is cut off"));
    }
    let root = u64_at(leaf.value, 0);
    let inline = if root == 0 { leaf.value[BUCKET_HEADER_SIZE..].to_vec() } else { Vec::new() };
    Ok(Bucket { name: leaf.key.to_vec(), root, inline, page, offset: leaf.key_offset })
}
