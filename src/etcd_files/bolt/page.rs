//! A page: a branch or a leaf. Its elements are checked as they are read.

use super::super::damage::Damage;
use super::{MAX_NODE_BYTES, Meta, u16_at, u32_at, u64_at};

pub(super) const HEAD: usize = 16;
pub(super) const ELEMENT: usize = 16;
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
    pub(super) at: usize,
    /// The rest of the page after the value.
    pub(super) after: &'b [u8],
}

/// The number of bytes of a page with its overflow pages, according to its header.
pub(super) fn run_length(id: u64, head: &[u8], meta: &Meta) -> Result<usize, Damage> {
    let more = u64::from(u32_at(head, 12));
    if id + more >= meta.high_water {
        let last = meta.high_water - 1;
        return Err(Damage::page(id, format!("continues for {more} pages, past the last one, {last}")));
    }
    let run = (more + 1) * u64::from(meta.page_size);
    if run > MAX_NODE_BYTES {
        return Err(Damage::page(id, format!("takes {run} bytes; more than {MAX_NODE_BYTES} are not believed")));
    }
    Ok(usize::try_from(run).unwrap_or_default())
}

/// The position and length of the last key of a leaf with `run` bytes, found in its first bytes, `head`. `None`: the whole page is needed,
/// perhaps to report its fault.
pub(super) fn last_key(id: u64, head: &[u8], run: usize) -> Option<(usize, usize)> {
    let count = usize::from(u16_at(head, 10));
    let mut past = HEAD + count * ELEMENT;
    if u64_at(head, 0) != id || u16_at(head, 8) != LEAF || run <= head.len() || past > head.len() {
        return None;
    }
    let mut last = None;
    for at in (HEAD..past).step_by(ELEMENT) {
        let [offset, key, value] = [4, 8, 12].map(|field| u32_at(head, at + field) as usize);
        let start = at + offset;
        if start < past || start + key + value > run {
            return None;
        }
        past = start + key + value;
        last = Some((start, key));
    }
    last
}

impl<'b> Page<'b> {
    pub(super) fn parse(id: u64, bytes: &'b [u8]) -> Result<Self, Damage> {
        let own = u64_at(bytes, 0);
        if own != id {
            return Err(Damage::page(id, format!("calls itself page {own}")));
        }
        Self::elements(id, bytes)
    }

    pub(super) fn length(&self) -> usize {
        self.bytes.len()
    }

    /// A small bucket in its parent's leaf, page `id`.
    pub(super) fn inline(id: u64, bytes: &'b [u8]) -> Result<Self, Damage> {
        if bytes.len() < HEAD {
            return Err(Damage::page(id, "holds a bucket that is cut off"));
        }
        let page = Self::elements(id, bytes)?;
        match page.kind {
            PageKind::Leaf => Ok(page),
            PageKind::Branch => Err(Damage::page(id, "holds a bucket that is not a leaf")),
        }
    }

    fn elements(id: u64, bytes: &'b [u8]) -> Result<Self, Damage> {
        let kind = match u16_at(bytes, 8) {
            BRANCH => PageKind::Branch,
            LEAF => PageKind::Leaf,
            other => {
                return Err(Damage::page(id, format!("is neither branch nor leaf (flags {other:#x})")));
            }
        };
        let count = usize::from(u16_at(bytes, 10));
        if HEAD + count * ELEMENT > bytes.len() {
            return Err(Damage::page(id, format!("cannot hold {count} elements")));
        }
        if kind == PageKind::Branch && count == 0 {
            return Err(Damage::page(id, "a branch without children"));
        }
        Ok(Self { id, kind, count, bytes })
    }

    /// The bytes of an element. Each must begin after the one before, so that no byte is read twice.
    fn part(&self, number: usize, sizes: [u32; 2], pos: u32, past: &mut usize) -> Result<&'b [u8], Damage> {
        let start = HEAD + number * ELEMENT + pos as usize;
        let length = sizes[0] as usize + sizes[1] as usize;
        let end = start.checked_add(length).filter(|end| *end <= self.bytes.len());
        match end {
            Some(end) if start >= *past => {
                *past = end;
                Ok(&self.bytes[start..end])
            }
            _ => Err(Damage::page(self.id, format!("element {number} is outside its page"))),
        }
    }

    pub(super) fn branches(&self) -> impl Iterator<Item = Result<BranchElement<'b>, Damage>> + use<'b, '_> {
        let mut past = HEAD + self.count * ELEMENT;
        (0..self.count).map(move |number| {
            let head = &self.bytes[HEAD + number * ELEMENT..];
            let key = self.part(number, [u32_at(head, 4), 0], u32_at(head, 0), &mut past)?;
            Ok(BranchElement { key, child: u64_at(head, 8) })
        })
    }

    pub(super) fn leaves(&self) -> impl Iterator<Item = Result<LeafElement<'b>, Damage>> + use<'b, '_> {
        let mut past = HEAD + self.count * ELEMENT;
        (0..self.count).map(move |number| {
            let head = &self.bytes[HEAD + number * ELEMENT..];
            let key_size = u32_at(head, 8);
            let value_size = u32_at(head, 12);
            let both = self.part(number, [key_size, value_size], u32_at(head, 4), &mut past)?;
            let (key, value) = both.split_at(key_size as usize);
            let is_bucket = u32_at(head, 0) & IS_BUCKET != 0;
            Ok(LeafElement { key, value, is_bucket, at: past - both.len(), after: &self.bytes[past..] })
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
        let found = last_key(9, &page[..4096], page.len());
        assert_eq!(found, Some((5051, 3)));
        let leaf = Page::parse(9, &page).unwrap().leaves().last().unwrap().unwrap();
        assert_eq!((leaf.key, leaf.value), (b"xyz".as_slice(), b"!".as_slice()));

        // A key after the end, inside of another value or on another page is reported by the reader of the whole page.
        assert_eq!(last_key(9, &page[..4096], 5052), None);
        page[36..40].copy_from_slice(&5018_u32.to_le_bytes());
        assert_eq!(last_key(9, &page[..4096], page.len()), None);
        assert_eq!(last_key(8, &page[..4096], page.len()), None);
    }
}
