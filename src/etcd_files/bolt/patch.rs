//! Changes a small bucket of an existing database the way bbolt does: new pages at the end, then the older meta page.
//!
//! No page in use is overwritten, so the database stays valid wherever the writing is interrupted.

use std::collections::BTreeMap;

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::page::{ELEMENT, HEAD, IS_BUCKET, LEAF};
use super::{Database, meta};

const META: u16 = 0x04;
/// In place of a list of free pages. bbolt then finds them when it opens the file, as it always does for etcd.
const NO_FREE_LIST: u64 = u64::MAX;

/// One transaction. `pages` must be on disk before `meta` is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    /// In bytes. `pages` and `meta` consist of whole pages.
    pub page_size: u64,
    /// The number of the first new page.
    pub first_page: u64,
    pub pages: Vec<u8>,
    /// 0 or 1.
    pub meta_page: u64,
    pub meta: Vec<u8>,
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// The transaction that sets these keys in a bucket. It rewrites the whole bucket and the list of buckets.
    pub fn patch(&self, name: &[u8], entries: &[(&[u8], &[u8])]) -> Result<Patch, Damage> {
        let mut visited = self.nothing_visited();
        let buckets = self.buckets(&mut visited)?;
        let changed = buckets.iter().find(|bucket| bucket.name == name);
        let changed = changed.ok_or_else(|| Damage::file(format!("it has no bucket `{}`", name.escape_ascii())))?;
        let mut content = BTreeMap::new();
        self.each(changed, &mut visited, |_, key, value| {
            content.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        content.extend(entries.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));

        let (page_size, first_page) = (u64::from(self.meta.page_size), self.meta.high_water);
        let size = self.meta.page_size as usize;
        let after = |pages: &[u8]| first_page + pages.len() as u64 / page_size;
        let mut pages = leaf(first_page, size, 0, &content)?;
        // The value of a bucket is its root page, a sequence that etcd does not use, and the tree of an inline bucket.
        let value = |root: u64, inline: &[u8]| [&root.to_le_bytes()[..], &[0; 8], inline].concat();
        let mut list: BTreeMap<Vec<u8>, Vec<u8>> =
            buckets.iter().map(|bucket| (bucket.name.clone(), value(bucket.root, &bucket.inline))).collect();
        list.insert(name.to_vec(), value(first_page, &[]));
        let root = after(&pages);
        pages.extend(leaf(root, size, IS_BUCKET, &list)?);

        let transaction = self.meta.transaction.saturating_add(1);
        let meta_page = transaction % 2;
        let mut meta = head(meta_page, META, 0, 0);
        meta.extend(meta::encode(transaction, (size, NO_FREE_LIST), root, after(&pages)));
        meta.resize(size, 0);
        Ok(Patch { page_size, first_page, pages, meta_page, meta })
    }
}

/// A leaf with its overflow pages. `flags` apply to each of its elements.
fn leaf(id: u64, page_size: usize, flags: u32, entries: &BTreeMap<Vec<u8>, Vec<u8>>) -> Result<Vec<u8>, Damage> {
    let too_large = |_| Damage::file("a bucket is too large to be rewritten in place");
    let (mut elements, mut data) = (Vec::new(), Vec::new());
    for (number, (key, value)) in entries.iter().enumerate() {
        let offset = (entries.len() - number) * ELEMENT + data.len();
        elements.extend(flags.to_le_bytes());
        for word in [offset, key.len(), value.len()] {
            elements.extend(u32::try_from(word).map_err(too_large)?.to_le_bytes());
        }
        data.extend_from_slice(key);
        data.extend_from_slice(value);
    }
    let pages = (HEAD + elements.len() + data.len()).div_ceil(page_size);
    let count = u16::try_from(entries.len()).map_err(too_large)?;
    let mut page = [head(id, LEAF, count, u32::try_from(pages - 1).map_err(too_large)?), elements, data].concat();
    page.resize(pages * page_size, 0);
    Ok(page)
}

fn head(id: u64, kind: u16, count: u16, overflow: u32) -> Vec<u8> {
    [&id.to_le_bytes()[..], &kind.to_le_bytes(), &count.to_le_bytes(), &overflow.to_le_bytes()].concat()
}
