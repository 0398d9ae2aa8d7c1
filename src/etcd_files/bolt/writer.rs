//! Writes a new database file. Buckets and their keys come in order, and each page is written once.

mod edit;

use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};

use super::meta;
use super::page::{BRANCH, ELEMENT, HEAD, IS_BUCKET, LEAF};

pub use edit::{Edit, Entries};

/// Bytes of a page. etcd opens files with any usual page size, also if the machine has another one.
const PAGE: usize = 4096;
const META: u16 = 0x04;
/// The most elements that the page header can count.
const MAX_ELEMENTS: usize = 0xFFFE;
/// The first page of a tree. Before it are two meta pages and the list of free pages.
const FIRST_TREE_PAGE: u64 = 3;
/// The number of leaves of a large tree whose branches are written together, which bounds the memory.
const LEAVES_AT_ONCE: usize = 512;

/// The first key and the number of each of these pages.
type Children = Vec<(Vec<u8>, u64)>;

/// A file that becomes a database with `finish`.
pub struct Writer<W = BufWriter<File>> {
    file: W,
    page_size: usize,
    next: u64,
    /// Names with the root pages of their trees.
    buckets: Vec<(Vec<u8>, u64)>,
    leaf: PageDraft,
    /// The leaves that were written and have no branch yet.
    leaves: Children,
    /// The branches above earlier leaves. `None`: the leaves may continue an existing tree, so their branches must wait.
    early_branches: Option<Children>,
}

/// Elements that become one page.
#[derive(Default)]
struct PageDraft {
    /// Flags, length of the key, length of the value or the child's page.
    elements: Vec<(u32, usize, u64)>,
    bytes: Vec<u8>,
    first: Vec<u8>,
}

impl Writer {
    /// Begins with an empty file.
    pub fn new(mut file: File) -> io::Result<Self> {
        file.seek(SeekFrom::Start(FIRST_TREE_PAGE * PAGE as u64))?;
        let writer = Self::at(BufWriter::with_capacity(1 << 20, file), PAGE, FIRST_TREE_PAGE);
        Ok(Self { early_branches: Some(Vec::new()), ..writer })
    }

    /// Writes the tree of buckets and the first pages.
    pub fn finish(mut self) -> io::Result<File> {
        for (name, root) in std::mem::take(&mut self.buckets) {
            self.add(IS_BUCKET, &name, &bucket_header(root))?;
        }
        let root = self.end_tree(Vec::new())?;
        let pages = self.next;
        let mut file = self.file.into_inner().map_err(io::IntoInnerError::into_error)?;
        file.seek(SeekFrom::Start(0))?;
        for number in 0..2 {
            let mut page = head(number, META, 0, 0);
            page.extend_from_slice(&meta::encode(number, PAGE, FIRST_TREE_PAGE - 1, root, pages));
            page.resize(PAGE, 0);
            file.write_all(&page)?;
        }
        let mut free = head(FIRST_TREE_PAGE - 1, super::page::FREELIST, 0, 0);
        free.resize(PAGE, 0);
        file.write_all(&free)?;
        Ok(file)
    }
}

impl<W: Write> Writer<W> {
    /// Writes pages from number `next` on.
    fn at(file: W, page_size: usize, next: u64) -> Self {
        Self {
            file,
            page_size,
            next,
            buckets: Vec::new(),
            leaf: PageDraft::default(),
            leaves: Vec::new(),
            early_branches: None,
        }
    }

    /// Adds a key to the bucket that is being written. Keys must come in order.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.add(0, key, value)
    }

    fn add(&mut self, flags: u32, key: &[u8], value: &[u8]) -> io::Result<()> {
        if !self.leaf.has_space(key.len() + value.len(), self.page_size) {
            self.end_leaf()?;
        }
        if self.leaf.elements.is_empty() {
            self.leaf.first = key.to_vec();
        }
        self.leaf.elements.push((flags, key.len(), value.len() as u64));
        self.leaf.bytes.extend_from_slice(key);
        self.leaf.bytes.extend_from_slice(value);
        Ok(())
    }

    /// Ends the bucket and names it. Buckets must come in the order of their names.
    pub fn end_bucket(&mut self, name: &[u8]) -> io::Result<()> {
        let root = self.end_tree(Vec::new())?;
        self.buckets.push((name.to_vec(), root));
        Ok(())
    }

    fn end_leaf(&mut self) -> io::Result<()> {
        let node = std::mem::take(&mut self.leaf);
        let page = self.write(LEAF, &node)?;
        self.leaves.push((node.first, page));
        // Half of the leaves stay, so that the last branch has more than one child.
        if self.early_branches.is_some() && self.leaves.len() == 2 * LEAVES_AT_ONCE {
            let earlier: Children = self.leaves.drain(..LEAVES_AT_ONCE).collect();
            let branches = self.branches(&earlier)?;
            self.early_branches.get_or_insert_default().extend(branches);
        }
        Ok(())
    }

    /// Writes the branches above the leaves, and returns the root page. If the leaves continue an existing tree, `path` has the earlier
    /// children of each branch above them, the root first.
    fn end_tree(&mut self, path: Vec<Children>) -> io::Result<u64> {
        if !self.leaf.elements.is_empty() || self.leaves.is_empty() {
            self.end_leaf()?;
        }
        let mut level = std::mem::take(&mut self.leaves);
        if let Some(mut earlier) =
            self.early_branches.as_mut().map(std::mem::take).filter(|earlier| !earlier.is_empty())
        {
            earlier.extend(self.branches(&level)?);
            level = earlier;
        }
        for mut children in path.into_iter().rev() {
            children.append(&mut level);
            level = self.branches(&children)?;
        }
        while level.len() > 1 {
            level = self.branches(&level)?;
        }
        Ok(level.first().map_or(0, |(_, page)| *page))
    }

    /// Writes the branches above these pages.
    fn branches(&mut self, level: &[(Vec<u8>, u64)]) -> io::Result<Children> {
        let mut nodes = vec![PageDraft::default()];
        for (place, (key, page)) in level.iter().enumerate() {
            let mut node = nodes.pop().unwrap_or_default();
            // etcd cannot handle a branch with a single child, so the last child stays with those before it.
            let is_last = place + 1 == level.len();
            if node.elements.len() >= 2 && !is_last && !node.has_space(key.len(), self.page_size) {
                nodes.push(std::mem::take(&mut node));
            }
            if node.elements.is_empty() {
                node.first = key.clone();
            }
            node.elements.push((0, key.len(), *page));
            node.bytes.extend_from_slice(key);
            nodes.push(node);
        }
        let above = nodes.iter().map(|node| Ok((node.first.clone(), self.write(BRANCH, node)?)));
        above.collect()
    }

    /// Writes a page with its overflow pages, and returns its number.
    fn write(&mut self, kind: u16, node: &PageDraft) -> io::Result<u64> {
        let id = self.next;
        let length = node.length();
        let pages = length.div_ceil(self.page_size).max(1);

        let mut page = head(id, kind, node.elements.len(), pages - 1);
        let mut at = HEAD + node.elements.len() * ELEMENT;
        for (number, (flags, key, rest)) in node.elements.iter().enumerate() {
            let offset = word(at - HEAD - number * ELEMENT)?;
            if kind == BRANCH {
                page.extend_from_slice(&offset);
                page.extend_from_slice(&word(*key)?);
                page.extend_from_slice(&rest.to_le_bytes());
                at += key;
            } else {
                let value = usize::try_from(*rest).map_err(io::Error::other)?;
                page.extend_from_slice(&flags.to_le_bytes());
                page.extend_from_slice(&offset);
                page.extend_from_slice(&word(*key)?);
                page.extend_from_slice(&word(value)?);
                at += key + value;
            }
        }

        self.file.write_all(&page)?;
        self.file.write_all(&node.bytes)?;
        self.file.write_all(&vec![0; pages * self.page_size - length])?;
        self.next += pages as u64;
        Ok(id)
    }
}

impl PageDraft {
    fn length(&self) -> usize {
        HEAD + self.elements.len() * ELEMENT + self.bytes.len()
    }

    /// An empty node has space for an element of any size.
    fn has_space(&self, bytes: usize, page_size: usize) -> bool {
        let fits = self.length() + ELEMENT + bytes <= page_size && self.elements.len() < MAX_ELEMENTS;
        self.elements.is_empty() || fits
    }
}

/// The root page of a bucket, and a sequence that etcd does not use.
fn bucket_header(root: u64) -> Vec<u8> {
    [root.to_le_bytes(), [0; 8]].concat()
}

fn head(id: u64, kind: u16, count: usize, more: usize) -> Vec<u8> {
    let mut head = id.to_le_bytes().to_vec();
    head.extend_from_slice(&kind.to_le_bytes());
    head.extend_from_slice(&u16::try_from(count).unwrap_or(u16::MAX).to_le_bytes());
    head.extend_from_slice(&u32::try_from(more).unwrap_or(u32::MAX).to_le_bytes());
    head
}

fn word(number: usize) -> io::Result<[u8; 4]> {
    u32::try_from(number).map(u32::to_le_bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::super::Database;
    use super::*;
    use crate::etcd_files::source::FileSource;

    /// Values from nothing to several pages, in trees of one, two and three levels.
    #[test]
    fn what_is_written_is_read_back_in_order() {
        for count in [0_u32, 1, 2, 130, 131, 5000, 40_000] {
            let value = |number: u32| vec![b'v'; [0, 1, 90, 3000, 9000][number as usize % 5]];
            let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
            writer.end_bucket(b"empty").unwrap();
            for number in 0..count {
                let value = if count > 5000 { Vec::new() } else { value(number) };
                writer.put(&number.to_be_bytes(), &value).unwrap();
            }
            writer.end_bucket(b"key").unwrap();
            let source = FileSource::new(writer.finish().unwrap()).unwrap();
            let database = Database::open(&source).unwrap();
            let mut visited = database.nothing_visited();
            let buckets = database.buckets(&mut visited).unwrap();
            assert_eq!(buckets.len(), 2, "{count}");
            let mut next = 0_u32;
            for bucket in &buckets {
                database
                    .each(bucket, &mut visited, |_, key, read| {
                        assert_eq!(key, next.to_be_bytes());
                        assert!(count > 5000 || read == value(next), "{next} of {count}");
                        next += 1;
                        Ok(())
                    })
                    .unwrap();
            }
            assert_eq!(next, count);
        }
    }
}
