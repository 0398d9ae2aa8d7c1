//! Reads a database as if a patch had been written to it.

use std::io;

use super::super::source::ReadAt;
use super::Patch;

impl Patch {
    /// The size of the patched file.
    pub fn patched_size(&self) -> u64 {
        self.first_page * self.page_size + self.pages.len() as u64
    }

    /// Fills `buffer` with the bytes of the patched file from `offset` on.
    pub fn read_patched<S: ReadAt + ?Sized>(&self, file: &S, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let boundary = self.first_page * self.page_size;
        let in_file = usize::try_from(boundary.saturating_sub(offset)).unwrap_or(usize::MAX).min(buffer.len());
        let (old, new) = buffer.split_at_mut(in_file);
        if !new.is_empty() {
            self.pages.as_slice().read_at(offset.saturating_sub(boundary), new)?;
        }
        if old.is_empty() {
            return Ok(());
        }
        file.read_at(offset, old)?;
        let meta = self.meta_page * self.page_size;
        let start = offset.max(meta);
        let end = (offset + old.len() as u64).min(meta + self.page_size);
        if start < end {
            let index = |position: u64| usize::try_from(position - offset).map_err(io::Error::other);
            self.meta.as_slice().read_at(start - meta, &mut old[index(start)?..index(end)?])?;
        }
        Ok(())
    }
}
