//! The two meta pages. The valid one with the higher transaction is used.

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::page::HEADER_SIZE;
use super::{u32_at, u64_at};

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// Bytes of the meta data, with their checksum.
const BODY_SIZE: usize = 64;
/// bbolt uses the page size of the operating system: from 1 KiB (tests) to 64 KiB (arm64, ppc64).
const MIN_PAGE_SIZE: u32 = 1 << 10;
const MAX_PAGE_SIZE: u32 = 1 << 16;

/// The content of a meta page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// Bytes.
    pub page_size: u32,
    /// The root page of the tree of buckets.
    pub root: u64,
    /// The page that lists the free pages, if the file stores that list.
    pub freelist: u64,
    /// All page numbers are below this.
    pub high_water: u64,
    /// The transaction that wrote it.
    pub transaction: u64,
}

impl Meta {
    /// Bytes of the database, which `snapshot status` calls the total size.
    pub fn size(&self) -> u64 {
        self.high_water.saturating_mul(u64::from(self.page_size))
    }
}

pub(super) fn read_newest<S: ReadAt + ?Sized>(source: &S) -> Result<Meta, Damage> {
    let first = read_page(source, 0, 0);
    // The second meta page follows the first. Without the first, the page size is unknown and all sizes are tried.
    let second = match &first {
        Ok(meta) => read_page(source, meta.page_size, 1),
        Err(_) => page_sizes()
            .map(|size| read_page(source, size, 1))
            .find(Result::is_ok)
            .unwrap_or_else(|| Err(Damage::file("not found"))),
    };
    match (first, second) {
        (Ok(one), Ok(other)) => Ok(if other.transaction > one.transaction { other } else { one }),
        (Ok(meta), Err(_)) | (Err(_), Ok(meta)) => Ok(meta),
        (Err(unreadable), Err(_)) if unreadable.unreadable => Err(unreadable),
        (Err(one), Err(other)) => Err(Damage::file(format!(
            "not an etcd database: both meta pages are corrupt (page 0: {}; page 1: {})",
            one.reason, other.reason
        ))),
    }
}

/// All valid meta pages of a file that may be damaged, the newer one first.
pub(super) fn read_all_valid<S: ReadAt + ?Sized>(source: &S) -> Vec<Meta> {
    let second = page_sizes().find_map(|size| read_page(source, size, 1).ok());
    let mut found: Vec<Meta> = read_page(source, 0, 0).ok().into_iter().chain(second).collect();
    found.sort_by_key(|meta| std::cmp::Reverse(meta.transaction));
    found
}

fn page_sizes() -> impl Iterator<Item = u32> {
    (MIN_PAGE_SIZE.ilog2()..=MAX_PAGE_SIZE.ilog2()).map(|power| 1 << power)
}

/// The page size of a file without meta pages: the one with which most pages have their own numbers in their headers.
pub(super) fn guess_page_size<S: ReadAt + ?Sized>(source: &S) -> u32 {
    let numbered_pages = |size: &u32| {
        let numbered = |page: &u64| {
            let mut number = [0; 8];
            let read = source.read_at(page * u64::from(*size), &mut number);
            read.is_ok() && u64::from_le_bytes(number) == *page
        };
        (2..200_u64).filter(numbered).count()
    };
    page_sizes().max_by_key(numbered_pages).unwrap_or(4096)
}

fn read_page<S: ReadAt + ?Sized>(source: &S, offset: u32, number: u64) -> Result<Meta, Damage> {
    let offset = u64::from(offset);
    let mut bytes = [0; HEADER_SIZE + BODY_SIZE];
    source.read_at(offset, &mut bytes).map_err(|error| Damage::from_read_error(Some(number), &error))?;
    parse(&bytes, offset, number).map_err(|reason| Damage::page(number, reason))
}

fn parse(bytes: &[u8; HEADER_SIZE + BODY_SIZE], offset: u64, number: u64) -> Result<Meta, String> {
    let body = &bytes[HEADER_SIZE..];
    if u32_at(body, 0) != MAGIC {
        return Err("another magic number".to_owned());
    }
    if u32_at(body, 4) != VERSION {
        return Err(format!("version {}, not {VERSION}", u32_at(body, 4)));
    }
    if u64_at(body, 56) != hash_fnv1a(&body[..56]) {
        return Err("wrong checksum".to_owned());
    }

    let meta = Meta {
        page_size: u32_at(body, 8),
        root: u64_at(body, 16),
        freelist: u64_at(body, 32),
        high_water: u64_at(body, 40),
        transaction: u64_at(body, 48),
    };
    let is_plausible = meta.page_size.is_power_of_two()
        && (MIN_PAGE_SIZE..=MAX_PAGE_SIZE).contains(&meta.page_size)
        && u64_at(bytes, 0) == number
        && offset == number * u64::from(meta.page_size)
        && meta.high_water > 2
        && meta.high_water < u64::MAX / u64::from(MAX_PAGE_SIZE);
    if is_plausible { Ok(meta) } else { Err("senseless values".to_owned()) }
}

/// The meta page of a new database, without its header. `freelist` is the page that lists the free pages.
#[cfg(not(etcdops_reader))]
pub(super) fn encode(transaction: u64, page_size: usize, freelist: u64, root: u64, high_water: u64) -> Vec<u8> {
    let mut body = Vec::new();
    let page_size = u32::try_from(page_size).unwrap_or(MAX_PAGE_SIZE);
    for word in [MAGIC, VERSION, page_size, 0] {
        body.extend_from_slice(&word.to_le_bytes());
    }
    for word in [root, 0, freelist, high_water, transaction] {
        body.extend_from_slice(&word.to_le_bytes());
    }
    let checksum = hash_fnv1a(&body);
    body.extend_from_slice(&checksum.to_le_bytes());
    body
}

/// FNV-1a, 64 bits.
fn hash_fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::hash_fnv1a;

    #[test]
    fn fnv1a_agrees_with_the_published_vectors() {
        assert_eq!(hash_fnv1a(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(hash_fnv1a(b"foobar"), 0x8594_4171_f739_67e8);
    }
}
