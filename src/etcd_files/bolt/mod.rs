//! Reads etcd's bbolt database file: meta pages, pages, and trees in key order.
//!
//! All input is validated before use. Work and memory are bounded: each page is visited once, each byte of a page is
//! read once, and each level of a tree holds at most [`MAX_NODE_BYTES`] bytes at a time.

#[cfg(not(etcdops_reader))]
mod damaged;
mod freelist;
mod meta;
#[cfg(not(etcdops_reader))]
mod overlay;
mod page;
#[cfg(not(etcdops_reader))]
mod patch;
mod reverse;
mod walk;
#[cfg(not(etcdops_reader))]
mod writer;

use super::damage::Damage;
use super::source::ReadAt;

#[cfg(not(etcdops_reader))]
pub use damaged::{DamagedDatabase, Gap, Item, ValueCheck};
pub use meta::Meta;
use page::{Page, PageKind};
#[cfg(not(etcdops_reader))]
pub use patch::Patch;
pub use walk::Visited;
#[cfg(not(etcdops_reader))]
pub use writer::{Edit, Entries, Writer};

/// The size limit of a node including its overflow pages. It is far above etcd's largest request.
pub const MAX_NODE_BYTES: u64 = 128 << 20;

/// A deeper tree would not fit on any disk, even with only two keys per page.
const MAX_DEPTH: usize = 40;

/// A database, opened at the valid meta page with the highest transaction ID.
pub struct Database<'a, S: ?Sized> {
    source: &'a S,
    pub meta: Meta,
}

/// A bucket: the root page of its tree, or the tree itself if it is small.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    pub name: Vec<u8>,
    /// 0: the bucket is inline.
    root: u64,
    inline: Vec<u8>,
    /// The page that contains the bucket's entry, at the byte `offset`.
    page: u64,
    offset: usize,
}

impl<'a, S: ReadAt + ?Sized> Database<'a, S> {
    /// Whether the file has a valid meta page, even if other parts are missing.
    pub fn has_valid_meta(source: &'a S) -> bool {
        meta::read_newest(source).is_ok()
    }

    /// The file size in bytes according to the meta page. Also works on a truncated file.
    pub fn declared_size(source: &'a S) -> Option<u64> {
        meta::read_newest(source).ok().map(|meta| meta.size())
    }

    /// Reads the meta pages.
    pub fn open(source: &'a S) -> Result<Self, Damage> {
        let meta = meta::read_newest(source)?;
        let needed = meta.size();
        if source.size() < needed {
            return Err(Damage::file(format!(
                "truncated: its meta page counts {needed} bytes, the file has {}",
                source.size()
            )));
        }
        Ok(Self { source, meta })
    }

    /// The value of one key. Reads only one path of the tree.
    pub fn get(&self, bucket: &Bucket, key: &[u8]) -> Result<Option<Vec<u8>>, Damage> {
        if bucket.root == 0 {
            return find_in_leaf(&Page::inline(bucket.page, &bucket.inline)?, key);
        }
        let mut id = bucket.root;
        let mut buffer = Vec::new();
        for _ in 0..MAX_DEPTH {
            let page = self.read_page(id, &mut buffer)?;
            if page.kind == PageKind::Leaf {
                return find_in_leaf(&page, key);
            }
            id = page.find_child(key)?;
        }
        Err(Damage::page(id, "the tree is deeper than any"))
    }

    /// Reads only one path of the tree.
    pub fn find_last_key(&self, bucket: &Bucket) -> Result<Option<Vec<u8>>, Damage> {
        let last = |page: &Page<'_>| -> Result<Option<Vec<u8>>, Damage> {
            let leaf = page.leaves().last().transpose()?;
            Ok(leaf.map(|leaf| leaf.key.to_vec()))
        };
        if bucket.root == 0 {
            return last(&Page::inline(bucket.page, &bucket.inline)?);
        }
        let mut id = bucket.root;
        let mut buffer = Vec::new();
        for _ in 0..MAX_DEPTH {
            if let Some(key) = self.read_last_key_of_overflowing_leaf(id)? {
                return Ok(Some(key));
            }
            let page = self.read_page(id, &mut buffer)?;
            if page.kind == PageKind::Leaf {
                return last(&page);
            }
            let branch = page.branches().last().transpose()?;
            id = branch.map(|branch| branch.child).ok_or_else(|| Damage::page(id, "a branch without children"))?;
        }
        Err(Damage::page(id, "the tree is deeper than any"))
    }

    /// Reads the last key of a leaf with overflow pages, skipping the values before it. Returns `None` if the caller
    /// must read the whole page.
    fn read_last_key_of_overflowing_leaf(&self, id: u64) -> Result<Option<Vec<u8>>, Damage> {
        let size = u64::from(self.meta.page_size);
        let mut first_page = vec![0; usize::try_from(size).unwrap_or_default()];
        let read = |offset: u64, part: &mut [u8]| {
            let read = self.source.read_at(id * size + offset, part);
            read.map_err(|error| Damage::from_read_error(Some(id), &error))
        };
        self.check_id(id)?;
        read(0, &mut first_page)?;
        let node_size = page::read_node_size(id, &first_page, &self.meta)?;
        let Some(location) = page::locate_last_key(id, &first_page, node_size) else {
            return Ok(None);
        };

        let mut key = vec![0; location.length];
        read(location.offset as u64, &mut key)?;
        Ok(Some(key))
    }

    /// Reads a page with its overflow pages.
    fn read_page<'b>(&self, id: u64, buffer: &'b mut Vec<u8>) -> Result<Page<'b>, Damage> {
        let size = u64::from(self.meta.page_size);
        self.check_id(id)?;
        let first = usize::try_from(size).unwrap_or_default();
        // The buffer never shrinks, because growing it again would fill it with zeros again.
        buffer.resize(buffer.len().max(first), 0);
        let read = |offset: u64, part: &mut [u8]| {
            self.source.read_at(offset, part).map_err(|error| Damage::from_read_error(Some(id), &error))
        };
        read(id * size, &mut buffer[..first])?;
        let node_size = page::read_node_size(id, &buffer[..first], &self.meta)?;
        if node_size > first {
            buffer.resize(buffer.len().max(node_size), 0);
            read(id * size + size, &mut buffer[first..node_size])?;
        }
        Page::parse(id, &buffer[..node_size])
    }

    fn check_id(&self, id: u64) -> Result<(), Damage> {
        if id < 2 || id >= self.meta.high_water {
            let last = self.meta.high_water - 1;
            return Err(Damage::page(id, format!("is referred to, but pages go from 2 to {last}")));
        }
        Ok(())
    }
}

fn find_in_leaf(page: &Page<'_>, key: &[u8]) -> Result<Option<Vec<u8>>, Damage> {
    for leaf in page.leaves() {
        let leaf = leaf?;
        if leaf.key == key {
            return Ok(Some(leaf.value.to_vec()));
        }
    }
    Ok(None)
}

fn array_at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(&bytes[at..at + N]);
    array
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(array_at(bytes, at))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(array_at(bytes, at))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(array_at(bytes, at))
}
