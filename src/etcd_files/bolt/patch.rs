//! Changes a small bucket of an existing database the way bbolt does: new pages at the end, then the older meta page.
//!
//! No page in use is overwritten, so the database stays valid wherever the writing is interrupted.

use std::collections::BTreeMap;
use std::io::{self, Write};

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::{Database, Edit, Entries};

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

impl Patch {
    /// Writes a copy of the database with this transaction applied.
    pub fn write_patched<S: ReadAt + ?Sized>(&self, source: &S, out: &mut dyn Write) -> io::Result<()> {
        let meta_offset = self.meta_page * self.page_size;
        copy_range(source, 0, meta_offset, out)?;
        out.write_all(&self.meta)?;
        copy_range(source, meta_offset + self.page_size, self.first_page * self.page_size, out)?;
        out.write_all(&self.pages)
    }
}

fn copy_range<S: ReadAt + ?Sized>(source: &S, start: u64, end: u64, out: &mut dyn Write) -> io::Result<()> {
    const CHUNK_BYTES: usize = 1 << 20;
    let mut buffer = vec![0; CHUNK_BYTES];
    for offset in (start..end).step_by(CHUNK_BYTES) {
        buffer.truncate(usize::try_from(end - offset).unwrap_or(CHUNK_BYTES));
        source.read_at(offset, &mut buffer)?;
        out.write_all(&buffer)?;
    }
    Ok(())
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// The transaction that sets these keys in a bucket. It rewrites the whole bucket and the list of buckets.
    pub fn patch_keys(&self, name: &[u8], entries: &[(&[u8], &[u8])]) -> Result<Patch, Damage> {
        let mut content = self.read_bucket(name)?;
        content.extend(entries.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
        self.patch_buckets(&BTreeMap::from([(name, Edit::Replace(content))]))
    }

    /// Reads a small bucket into memory.
    pub fn read_bucket(&self, name: &[u8]) -> Result<Entries, Damage> {
        let mut visited = self.new_visited_set();
        let buckets = self.read_buckets(&mut visited)?;
        let bucket = buckets.iter().find(|bucket| bucket.name == name);
        let bucket = bucket.ok_or_else(|| Damage::file(format!("it has no bucket `{}`", name.escape_ascii())))?;

        let mut content = Entries::new();
        self.walk_bucket(bucket, &mut visited, |_, key, value| {
            content.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        Ok(content)
    }
}
