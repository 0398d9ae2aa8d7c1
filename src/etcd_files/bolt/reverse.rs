//! Walks a bucket backwards from a key, and reads only the pages on the way.

use std::ops::ControlFlow;

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::page::{Page, PageKind};
use super::walk::{Bounds, Visited};
use super::{Bucket, Database, MAX_DEPTH};

type Visit<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Damage>;

struct ReverseWalk<'w> {
    end: &'w [u8],
    visited: Visited,
    visit: Visit<'w>,
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// Visits the keys below `end` with their values, the highest first, until `visit` breaks.
    pub fn walk_bucket_backwards(&self, bucket: &Bucket, end: &[u8], visit: Visit<'_>) -> Result<(), Damage> {
        let mut buffer = Vec::new();
        let root = match bucket.root {
            0 => Page::inline(bucket.page, &bucket.inline)?,
            id => self.read_page(id, &mut buffer)?,
        };

        let mut walk = ReverseWalk { end, visited: self.new_visited_set(), visit };
        self.walk_back(&mut walk, &root, Bounds::ALL, 0).map(drop)
    }

    fn walk_back<'p>(
        &self,
        walk: &mut ReverseWalk<'_>,
        page: &Page<'p>,
        mut bounds: Bounds<'p>,
        depth: usize,
    ) -> Result<ControlFlow<()>, Damage> {
        if page.kind == PageKind::Leaf {
            return walk.visit_leaf(page, bounds);
        }
        if depth >= MAX_DEPTH {
            return Err(Damage::page(page.id, "the tree is too deep"));
        }

        let mut buffer = Vec::new();
        for branch in page.branches().collect::<Result<Vec<_>, _>>()?.iter().rev() {
            check_order(page, bounds, branch.key)?;
            if branch.key < walk.end {
                walk.visited.mark(branch.child)?;
                let child = self.read_page(branch.child, &mut buffer)?;
                if self.walk_back(walk, &child, Bounds { from: branch.key, ..bounds }, depth + 1)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            bounds.below = Some(branch.key);
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl ReverseWalk<'_> {
    fn visit_leaf<'p>(&mut self, page: &Page<'p>, mut bounds: Bounds<'p>) -> Result<ControlFlow<()>, Damage> {
        for leaf in page.leaves().collect::<Result<Vec<_>, _>>()?.iter().rev() {
            check_order(page, bounds, leaf.key)?;
            if leaf.key < self.end && (self.visit)(leaf.key, leaf.value)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            bounds.below = Some(leaf.key);
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// This also detects a page that a running etcd has reused since the walk began.
fn check_order(page: &Page<'_>, bounds: Bounds<'_>, key: &[u8]) -> Result<(), Damage> {
    if bounds.contains(key) { Ok(()) } else { Err(Damage::page(page.id, "its keys are out of order")) }
}
