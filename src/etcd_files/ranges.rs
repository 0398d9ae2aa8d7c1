//! A remote file of which only some parts were fetched. Reading another part fails and reports what to fetch next.

use std::cell::Cell;
use std::io;

use super::source::ReadAt;

/// The fetched parts of a remote file.
#[derive(Debug, Default)]
pub struct PartialFile {
    size: u64,
    parts: Vec<(u64, Vec<u8>)>,
    missing: Cell<Option<(u64, u64)>>,
}

impl PartialFile {
    /// A file of `size` bytes of which nothing was fetched yet.
    pub fn of(size: u64) -> Self {
        Self { size, ..Self::default() }
    }

    /// Adds a fetched part. The file may have grown to `size` since.
    pub fn add(&mut self, offset: u64, bytes: Vec<u8>, size: u64) {
        self.size = self.size.max(size);
        self.parts.push((offset, bytes));
    }

    /// Offset and length of the part that the last read lacked, if any.
    pub fn take_missing_range(&self) -> Option<(u64, u64)> {
        self.missing.take()
    }

    pub fn fetched_bytes(&self) -> u64 {
        self.parts.iter().map(|(_, bytes)| bytes.len() as u64).sum()
    }
}

impl ReadAt for PartialFile {
    fn size(&self) -> u64 {
        self.size
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let length = buffer.len() as u64;
        if offset.checked_add(length).is_none_or(|end| end > self.size) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        for (start, bytes) in &self.parts {
            let from = offset.checked_sub(*start).and_then(|from| usize::try_from(from).ok());
            let part = from.and_then(|from| bytes.get(from..from.checked_add(buffer.len())?));
            if let Some(part) = part {
                buffer.copy_from_slice(part);
                return Ok(());
            }
        }
        self.missing.set(Some((offset, length)));
        Err(io::ErrorKind::WouldBlock.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_part_is_requested() {
        let mut ranges = PartialFile::of(100);
        let mut buffer = [0; 4];
        assert!(ranges.read_at(10, &mut buffer).is_err());
        assert_eq!(ranges.take_missing_range(), Some((10, 4)));
        assert_eq!(ranges.take_missing_range(), None);
        ranges.add(8, vec![7; 8], 100);
        ranges.read_at(10, &mut buffer).unwrap();
        assert_eq!((buffer, ranges.take_missing_range()), ([7; 4], None));
        // There is nothing to fetch beyond the end.
        assert!(ranges.read_at(98, &mut buffer).is_err());
        assert_eq!(ranges.take_missing_range(), None);
    }
}
