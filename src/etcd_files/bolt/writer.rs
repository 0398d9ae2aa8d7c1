//! Writes a new database file. Buckets and their keys come in order, and each page is written once.

mod edit;

use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};

use super::meta;
use super::page::{BRANCH, ELEMENT_SIZE, HEADER_SIZE, IS_BUCKET, LEAF};

pub use edit::{Edit, Entries};

/// Bytes of a page. etcd opens files with any usual page size, also if the machine has another one.
const PAGE_SIZE: usize = 4096;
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
    next_page: u64,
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
    elements: Vec<ElementDraft>,
    bytes: Vec<u8>,
    first_key: Vec<u8>,
}

enum ElementDraft {
    Branch { key_size: usize, child: u64 },
    Leaf { flags: u32, key_size: usize, value_size: usize },
}

impl Writer {
    /// Begins with an empty file.
    pub fn new(mut file: File) -> io::Result<Self> {
        file.seek(SeekFrom::Start(FIRST_TREE_PAGE * PAGE_SIZE as u64))?;
        let writer = Self::starting_at(BufWriter::with_capacity(1 << 20, file), PAGE_SIZE, FIRST_TREE_PAGE);
        Ok(Self { early_branches: Some(Vec::new()), ..writer })
    }

    /// Writes the tree of buckets and the first pages.
    pub fn finish(mut self) -> io::Result<File> {
        for (name, root) in std::mem::take(&mut self.buckets) {
            self.add_element(IS_BUCKET, &name, &encode_bucket_header(root))?;
        }
        let root = self.end_tree(Vec::new())?;
        let pages = self.next_page;
        let mut file = self.file.into_inner().map_err(io::IntoInnerError::into_error)?;
        file.seek(SeekFrom::Start(0))?;
        for number in 0..2 {
            let mut page = encode_page_header(number, META, 0, 0);
            page.extend_from_slice(&meta::encode(number, PAGE_SIZE, FIRST_TREE_PAGE - 1, root, pages));
            page.resize(PAGE_SIZE, 0);
            file.write_all(&page)?;
        }
        let mut free = encode_page_header(FIRST_TREE_PAGE - 1, super::page::FREELIST, 0, 0);
        free.resize(PAGE_SIZE, 0);
        file.write_all(&free)?;
        Ok(file)
    }
}

impl<W: Write> Writer<W> {
    fn starting_at(file: W, page_size: usize, next_page: u64) -> Self {
        Self {
            file,
            page_size,
            next_page,
            buckets: Vec::new(),
            leaf: PageDraft::default(),
            leaves: Vec::new(),
            early_branches: None,
        }
    }

    /// Adds a key to the bucket that is being written. Keys must come in order.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.add_element(0, key, value)
    }

    fn add_element(&mut self, flags: u32, key: &[u8], value: &[u8]) -> io::Result<()> {
        if !self.leaf.has_space(key.len() + value.len(), self.page_size) {
            self.end_leaf()?;
        }
        if self.leaf.elements.is_empty() {
            self.leaf.first_key = key.to_vec();
        }
        self.leaf.elements.push(ElementDraft::Leaf { flags, key_size: key.len(), value_size: value.len() });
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
        let page = self.write_node(LEAF, &node)?;
        self.leaves.push((node.first_key, page));
        // Half of the leaves stay, so that the last branch has more than one child.
        if self.early_branches.is_some() && self.leaves.len() == 2 * LEAVES_AT_ONCE {
            let earlier: Children = self.leaves.drain(..LEAVES_AT_ONCE).collect();
            let branches = self.write_branches(&earlier)?;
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
            earlier.extend(self.write_branches(&level)?);
            level = earlier;
        }
        for mut children in path.into_iter().rev() {
            children.append(&mut level);
            level = self.write_branches(&children)?;
        }
        while level.len() > 1 {
            level = self.write_branches(&level)?;
        }
        Ok(level.first().map_or(0, |(_, page)| *page))
    }

    /// Writes the branches above these pages.
    fn write_branches(&mut self, level: &[(Vec<u8>, u64)]) -> io::Result<Children> {
        let mut nodes = vec![PageDraft::default()];
        for (index, (key, page)) in level.iter().enumerate() {
            let mut node = nodes.pop().unwrap_or_default();
            // etcd cannot handle a branch with a single child, so the last child stays with those before it.
            let is_last = index + 1 == level.len();
            if node.elements.len() >= 2 && !is_last && !node.has_space(key.len(), self.page_size) {
                nodes.push(std::mem::take(&mut node));
            }
            if node.elements.is_empty() {
                node.first_key = key.clone();
            }
            node.elements.push(ElementDraft::Branch { key_size: key.len(), child: *page });
            node.bytes.extend_from_slice(key);
            nodes.push(node);
        }
        let above = nodes.iter().map(|node| Ok((node.first_key.clone(), self.write_node(BRANCH, node)?)));
        above.collect()
    }

    /// Writes a page with its overflow pages, and returns its number.
    fn write_node(&mut self, kind: u16, node: &PageDraft) -> io::Result<u64> {
        let id = self.next_page;
        let length = node.length();
        let pages = length.div_ceil(self.page_size).max(1);

        let mut page = encode_page_header(id, kind, node.elements.len(), pages - 1);
        let mut data_offset = HEADER_SIZE + node.elements.len() * ELEMENT_SIZE;
        for (number, element) in node.elements.iter().enumerate() {
            let offset = encode_u32(data_offset - HEADER_SIZE - number * ELEMENT_SIZE)?;
            match *element {
                ElementDraft::Branch { key_size, child } => {
                    page.extend_from_slice(&offset);
                    page.extend_from_slice(&encode_u32(key_size)?);
                    page.extend_from_slice(&child.to_le_bytes());
                    data_offset += key_size;
                }
                ElementDraft::Leaf { flags, key_size, value_size } => {
                    page.extend_from_slice(&flags.to_le_bytes());
                    page.extend_from_slice(&offset);
                    page.extend_from_slice(&encode_u32(key_size)?);
                    page.extend_from_slice(&encode_u32(value_size)?);
                    data_offset += key_size + value_size;
                }
            }
        }

        self.file.write_all(&page)?;
        self.file.write_all(&node.bytes)?;
        self.file.write_all(&vec![0; pages * self.page_size - length])?;
        self.next_page += pages as u64;
        Ok(id)
    }
}

impl PageDraft {
    fn length(&self) -> usize {
        HEADER_SIZE + self.elements.len() * ELEMENT_SIZE + self.bytes.len()
    }

    /// An empty node has space for an element of any size.
    fn has_space(&self, bytes: usize, page_size: usize) -> bool {
        let fits = self.length() + ELEMENT_SIZE + bytes <= page_size && self.elements.len() < MAX_ELEMENTS;
        self.elements.is_empty() || fits
    }
}

/// The root page of a bucket, and a sequence that etcd does not use.
fn encode_bucket_header(root: u64) -> Vec<u8> {
    [root.to_le_bytes(), [0; 8]].concat()
}

fn encode_page_header(id: u64, kind: u16, count: usize, overflow: usize) -> Vec<u8> {
    let mut header = id.to_le_bytes().to_vec();
    header.extend_from_slice(&kind.to_le_bytes());
    header.extend_from_slice(&u16::try_from(count).unwrap_or(u16::MAX).to_le_bytes());
    header.extend_from_slice(&u32::try_from(overflow).unwrap_or(u32::MAX).to_le_bytes());
    header
}

fn encode_u32(number: usize) -> io::Result<[u8; 4]> {
    u32::try_from(number).map(u32::to_le_bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::super::Database;
    use super::*;
    use crate::etcd_files::source::FileSource;

    /// Values from nothing to several pages, in trees of one, two and three levels.
    #[test]
    fn written_keys_are_read_back_in_order() {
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
            let mut visited = database.new_visited_set();
            let buckets = database.read_buckets(&mut visited).unwrap();
            assert_eq!(buckets.len(), 2, "{count}");
            let mut next = 0_u32;
            for bucket in &buckets {
                database
                    .walk_bucket(bucket, &mut visited, |_, key, read| {
                        assert_eq!(key, next.to_be_bytes());
                        assert!(count > 5000 || read == value(next), "{next} of {count}");
                        next += 1;
                        Ok(())
                    })
                    .unwrap();
            }
            assert_eq!(next, count);

            let get = |key: &[u8]| database.get(&buckets[1], key).unwrap();
            for number in 0..=count {
                assert_eq!(get(&number.to_be_bytes()).is_some(), number < count, "{number} of {count}");
            }
            assert_eq!(get(&[0]), None);
        }
    }
}
