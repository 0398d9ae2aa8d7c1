//! A page: a branch or a leaf. Its elements are checked as they are read.

use super::super::damage::Damage;
use super::{MAX_NODE_BYTES, Meta, u16_at, u32_at, u64_at};

pub(super) const HEADER_SIZE: usize = 16;
pub(super) const ELEMENT_SIZE: usize = 16;
pub(super) const BRANCH: u16 = 0x01;
pub(super) const LEAF: u16 = 0x02;
pub(super) const FREELIST: u16 = 0x10;
pub(super) const IS_BUCKET: u32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PageKind {
    Branch,
    Leaf,
}

/// A page with its overflow pages.
pub(super) struct Page<'b> {
    pub(super) id: u64,
    pub(super) kind: PageKind,
    count: usize,
    bytes: &'b [u8],
}

pub(super) struct BranchElement<'b> {
    pub(super) key: &'b [u8],
    pub(super) child: u64,
}

pub(super) struct LeafElement<'b> {
    pub(super) key: &'b [u8],
    pub(super) value: &'b [u8],
    pub(super) is_bucket: bool,
    /// The start of the key, in bytes from the start of the page.
    pub(super) key_offset: usize,
    /// The rest of the page after the value.
    pub(super) after: &'b [u8],
}

/// The number of bytes of a page with its overflow pages, according to its header.
pub(super) fn read_node_size(id: u64, header: &[u8], meta: &Meta) -> Result<usize, Damage> {
    let overflow = u64::from(u32_at(header, 12));
    if id + overflow >= meta.high_water {
        let last = meta.high_water - 1;
        return Err(Damage::page(id, format!("continues for {overflow} pages, past the last one, {last}")));
    }

    let size = (overflow + 1) * u64::from(meta.page_size);
    if size > MAX_NODE_BYTES {
        return Err(Damage::page(id, format!("takes {size} bytes; more than {MAX_NODE_BYTES} are not believed")));
    }
    Ok(usize::try_from(size).unwrap_or_default())
}

/// The bytes of a key, counted from the start of its page.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct KeyLocation {
    pub(super) offset: usize,
    pub(super) length: usize,
}

/// Locates the last key of a leaf with overflow pages. Anything unusual is left to the reader of the whole node, which
/// reports its fault.
pub(super) fn locate_last_key(id: u64, first_page: &[u8], node_size: usize) -> Option<KeyLocation> {
    let count = usize::from(u16_at(first_page, 10));
    let elements_end = HEADER_SIZE + count * ELEMENT_SIZE;
    let is_leaf = u64_at(first_page, 0) == id && u16_at(first_page, 8) == LEAF;
    if !is_leaf || node_size <= first_page.len() || elements_end > first_page.len() {
        return None;
    }

    let mut previous_end = elements_end;
    let mut last = None;
    for element in (HEADER_SIZE..elements_end).step_by(ELEMENT_SIZE) {
        let [offset, key_size, value_size] = [4, 8, 12].map(|field| u32_at(first_page, element + field) as usize);
        let start = element + offset;
        if start < previous_end || start + key_size + value_size > node_size {
            return None;
        }
        previous_end = start + key_size + value_size;
        last = Some(KeyLocation { offset: start, length: key_size });
    }
    last
}

impl<'b> Page<'b> {
    pub(super) fn parse(id: u64, bytes: &'b [u8]) -> Result<Self, Damage> {
        let stored_id = u64_at(bytes, 0);
        if stored_id != id {
            return Err(Damage::page(id, format!("calls itself page {stored_id}")));
        }
        Self::parse_header(id, bytes)
    }

    pub(super) fn length(&self) -> usize {
        self.bytes.len()
    }

    /// A small bucket in its parent's leaf, page `id`.
    pub(super) fn inline(id: u64, bytes: &'b [u8]) -> Result<Self, Damage> {
        if bytes.len() < HEADER_SIZE {
            return Err(Damage::page(id, "holds a bucket that is cut off"));
        }
        let page = Self::parse_header(id, bytes)?;
        match page.kind {
            PageKind::Leaf => Ok(page),
            PageKind::Branch => Err(Damage::page(id, "holds a bucket that is not a leaf")),
        }
    }

    fn parse_header(id: u64, bytes: &'b [u8]) -> Result<Self, Damage> {
        let kind = match u16_at(bytes, 8) {
            BRANCH => PageKind::Branch,
            LEAF => PageKind::Leaf,
            other => {
                return Err(Damage::page(id, format!("is neither branch nor leaf (flags {other:#x})")));
            }
        };
        let count = usize::from(u16_at(bytes, 10));
        if HEADER_SIZE + count * ELEMENT_SIZE > bytes.len() {
            return Err(Damage::page(id, format!("cannot hold {count} elements")));
        }
        if kind == PageKind::Branch && count == 0 {
            return Err(Damage::page(id, "a branch without children"));
        }
        Ok(Self { id, kind, count, bytes })
    }

    /// Each element must begin after the one before, so that no byte is read twice.
    fn read_element(
        &self,
        number: usize,
        offset: u32,
        length: usize,
        previous_end: &mut usize,
    ) -> Result<&'b [u8], Damage> {
        let start = HEADER_SIZE + number * ELEMENT_SIZE + offset as usize;
        let end = start.checked_add(length).filter(|end| *end <= self.bytes.len());
        match end {
            Some(end) if start >= *previous_end => {
                *previous_end = end;
                Ok(&self.bytes[start..end])
            }
            _ => Err(Damage::page(self.id, format!("element {number} is outside its page"))),
        }
    }

    pub(super) fn branches(&self) -> impl Iterator<Item = Result<BranchElement<'b>, Damage>> + use<'b, '_> {
        let mut previous_end = HEADER_SIZE + self.count * ELEMENT_SIZE;
        (0..self.count).map(move |number| self.read_branch(number, &mut previous_end))
    }

    /// The child of a branch page that would contain `key`.
    pub(super) fn find_child(&self, key: &[u8]) -> Result<u64, Damage> {
        let read = |number: usize| self.read_branch(number, &mut (HEADER_SIZE + self.count * ELEMENT_SIZE));

        let mut candidates = 0..self.count;
        while candidates.len() > 1 {
            let middle = candidates.start.midpoint(candidates.end);
            if read(middle)?.key <= key {
                candidates.start = middle;
            } else {
                candidates.end = middle;
            }
        }
        Ok(read(candidates.start)?.child)
    }

    fn read_branch(&self, number: usize, previous_end: &mut usize) -> Result<BranchElement<'b>, Damage> {
        let header = &self.bytes[HEADER_SIZE + number * ELEMENT_SIZE..];
        let key = self.read_element(number, u32_at(header, 0), u32_at(header, 4) as usize, previous_end)?;
        Ok(BranchElement { key, child: u64_at(header, 8) })
    }

    pub(super) fn leaves(&self) -> impl Iterator<Item = Result<LeafElement<'b>, Damage>> + use<'b, '_> {
        let mut previous_end = HEADER_SIZE + self.count * ELEMENT_SIZE;
        (0..self.count).map(move |number| {
            let header = &self.bytes[HEADER_SIZE + number * ELEMENT_SIZE..];
            let key_size = u32_at(header, 8) as usize;
            let length = key_size + u32_at(header, 12) as usize;
            let (key, value) =
                self.read_element(number, u32_at(header, 4), length, &mut previous_end)?.split_at(key_size);
            let is_bucket = u32_at(header, 0) & IS_BUCKET != 0;
            Ok(LeafElement {
                key,
                value,
                is_bucket,
                key_offset: previous_end - length,
                after: &self.bytes[previous_end..],
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_key_is_found_without_the_values_before_it() {
        // Two keys of three bytes, the first with a value that is longer than a page.
        let mut page = vec![0; 8192];
        let mut put = |at: usize, bytes: &[u8]| page[at..at + bytes.len()].copy_from_slice(bytes);
        put(0, &9_u64.to_le_bytes());
        put(8, &[2, 0, 2, 0, 1, 0, 0, 0]);
        for (at, offset, value) in [(16, 32_u32, 5000_u32), (32, 5019, 1)] {
            let element = [0, offset, 3, value].map(u32::to_le_bytes).concat();
            put(at, &element);
        }
        put(48, b"abc");
        put(5051, b"xyz!");
        let found = locate_last_key(9, &page[..4096], page.len());
        assert_eq!(found, Some(KeyLocation { offset: 5051, length: 3 }));
        let leaf = Page::parse(9, &page).unwrap().leaves().last().unwrap().unwrap();
        assert_eq!((leaf.key, leaf.value), (b"xyz".as_slice(), b"!".as_slice()));

        // A key after the end, inside of another value or on another page is reported by the reader of the whole page.
        assert_eq!(locate_last_key(9, &page[..4096], 5052), None);
        page[36..40].copy_from_slice(&5018_u32.to_le_bytes());
        assert_eq!(locate_last_key(9, &page[..4096], page.len()), None);
        assert_eq!(locate_last_key(8, &page[..4096], page.len()), None);
    }
}
