//! Sorts keys in bounded memory. Parts that do not fit go into an unnamed temporary file.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use crate::base::files::scratch_dir;
use crate::etcd_files::key_value::Revision;

/// Bytes that are sorted in memory at a time.
const MEMORY_LIMIT: usize = 16 << 20;
/// Bytes that are read ahead from each sorted part of the file.
const BUFFER_SIZE: usize = 64 << 10;

/// One entry of a key, without its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntrySummary {
    pub revision: Revision,
    pub deleted: bool,
    /// It disappears with a lease.
    pub leased: bool,
    /// Bytes of the entry, with key and value.
    pub bytes: u64,
    /// The hash of the value; 0 if nothing compares values.
    pub value: u64,
}

/// Bytes of a mark in the temporary file.
const MARK_SIZE: usize = 33;

impl EntrySummary {
    fn encode(&self) -> [u8; MARK_SIZE] {
        let mut bytes = [0; MARK_SIZE];
        let numbers = [self.revision.main, self.revision.sub, self.bytes, self.value];
        for (index, number) in numbers.iter().enumerate() {
            bytes[index * 8..][..8].copy_from_slice(&number.to_le_bytes());
        }
        bytes[MARK_SIZE - 1] = u8::from(self.deleted) | u8::from(self.leased) << 1;
        bytes
    }

    fn decode(bytes: &[u8; MARK_SIZE]) -> Self {
        let number = |index: usize| {
            let mut number = [0; 8];
            number.copy_from_slice(&bytes[index * 8..][..8]);
            u64::from_le_bytes(number)
        };
        let flags = bytes[MARK_SIZE - 1];
        Self {
            revision: Revision { main: number(0), sub: number(1) },
            bytes: number(2),
            value: number(3),
            deleted: flags & 1 != 0,
            leased: flags & 2 != 0,
        }
    }
}

/// Takes entries in any order, and returns them sorted.
pub struct Sorter {
    memory_limit: usize,
    names: Vec<u8>,
    entries: Vec<BufferedEntry>,
    spilled: Option<Spilled>,
}

struct BufferedEntry {
    /// The bytes of its key in `names`.
    key: Range<usize>,
    mark: EntrySummary,
}

/// The sorted parts that no longer fit into memory.
struct Spilled {
    file: Arc<File>,
    /// The end of each part.
    ends: Vec<u64>,
}

impl Default for Sorter {
    fn default() -> Self {
        Self::with_memory_limit(MEMORY_LIMIT)
    }
}

impl Sorter {
    pub fn with_memory_limit(memory_limit: usize) -> Self {
        Self { memory_limit, names: Vec::new(), entries: Vec::new(), spilled: None }
    }

    pub fn push(&mut self, key: &[u8], mark: EntrySummary) -> io::Result<()> {
        let used = self.names.len() + self.entries.len() * size_of::<BufferedEntry>();
        if used + key.len() > self.memory_limit && !self.entries.is_empty() {
            self.spill()?;
        }
        let begin = self.names.len();
        self.names.extend_from_slice(key);
        self.entries.push(BufferedEntry { key: begin..self.names.len(), mark });
        Ok(())
    }

    fn sort(&mut self) {
        let names = &self.names;
        let order = |entry: &BufferedEntry| (&names[entry.key.clone()], entry.mark);
        self.entries.sort_unstable_by(|one, other| order(one).cmp(&order(other)));
    }

    fn spill(&mut self) -> io::Result<()> {
        self.sort();
        let spilled = match &mut self.spilled {
            Some(spilled) => spilled,
            none => none.insert(Spilled { file: Arc::new(tempfile::tempfile_in(scratch_dir())?), ends: Vec::new() }),
        };
        let mut out = BufWriter::with_capacity(BUFFER_SIZE, &*spilled.file);
        let mut end = spilled.ends.last().copied().unwrap_or_default();
        for BufferedEntry { key, mark } in self.entries.drain(..) {
            let key = &self.names[key];
            let length = u32::try_from(key.len()).map_err(io::Error::other)?;
            out.write_all(&length.to_le_bytes())?;
            out.write_all(&mark.encode())?;
            out.write_all(key)?;
            end += (size_of::<u32>() + MARK_SIZE + key.len()) as u64;
        }
        out.flush()?;
        drop(out);
        spilled.ends.push(end);
        self.names.clear();
        Ok(())
    }

    /// All entries, sorted by key and revision.
    pub fn into_sorted(mut self) -> io::Result<Sorted> {
        self.sort();
        let mut parts: Vec<SortedPart> = Vec::new();
        if let Some(spilled) = self.spilled.take() {
            let mut begin = 0;
            for end in spilled.ends {
                let window = Window { file: Arc::clone(&spilled.file), at: begin, end };
                parts.push(SortedPart::File(BufReader::with_capacity(BUFFER_SIZE, window)));
                begin = end;
            }
        }
        parts.push(SortedPart::Memory { names: self.names, entries: self.entries.into_iter() });
        let mut heads = BinaryHeap::new();
        for (number, part) in parts.iter_mut().enumerate() {
            heads.extend(part.next()?.map(|(key, mark)| Reverse((key, mark, number))));
        }
        Ok(Sorted { parts, heads })
    }
}

/// A part of the file.
struct Window {
    file: Arc<File>,
    at: u64,
    end: u64,
}

impl Read for Window {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end - self.at).unwrap_or(usize::MAX);
        let length = left.min(buffer.len());
        let read = self.file.read_at(&mut buffer[..length], self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

enum SortedPart {
    File(BufReader<Window>),
    Memory { names: Vec<u8>, entries: std::vec::IntoIter<BufferedEntry> },
}

impl SortedPart {
    fn next(&mut self) -> io::Result<Option<(Vec<u8>, EntrySummary)>> {
        match self {
            Self::Memory { names, entries } => {
                let next = entries.next();
                Ok(next.map(|entry| (names[entry.key].to_vec(), entry.mark)))
            }
            Self::File(file) => {
                if file.buffer().is_empty() && file.get_ref().at == file.get_ref().end {
                    return Ok(None);
                }
                let mut length = [0; 4];
                let mut mark = [0; MARK_SIZE];
                file.read_exact(&mut length)?;
                file.read_exact(&mut mark)?;
                let mut key = vec![0; usize::try_from(u32::from_le_bytes(length)).map_err(io::Error::other)?];
                file.read_exact(&mut key)?;
                Ok(Some((key, EntrySummary::decode(&mark))))
            }
        }
    }
}

/// The sorted entries.
pub struct Sorted {
    parts: Vec<SortedPart>,
    /// The next entry of each part.
    heads: BinaryHeap<Reverse<(Vec<u8>, EntrySummary, usize)>>,
}

impl Sorted {
    /// The key of the next entry.
    pub fn peek(&self) -> Option<&[u8]> {
        self.heads.peek().map(|Reverse((key, ..))| key.as_slice())
    }
}

impl Iterator for Sorted {
    type Item = io::Result<(Vec<u8>, EntrySummary)>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse((key, mark, number)) = self.heads.pop()?;
        match self.parts[number].next() {
            Err(error) => return Some(Err(error)),
            Ok(next) => self.heads.extend(next.map(|(key, mark)| Reverse((key, mark, number)))),
        }
        Some(Ok((key, mark)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_sorted_in_memory_and_in_the_file() {
        let mark = |main| EntrySummary {
            revision: Revision { main, sub: 1 },
            deleted: main % 3 == 0,
            leased: main % 2 == 0,
            bytes: main * 7,
            value: u64::MAX - main,
        };
        // A key, one that continues it, an empty one, and one with bytes that are not text.
        let keys: [&[u8]; 5] = [b"b", b"a", b"", b"a/b", b"a\xff\x00"];
        let mut expected: Vec<(Vec<u8>, EntrySummary)> = Vec::new();
        for main in 0..200 {
            let place = usize::try_from(main * 7 % 5).unwrap();
            expected.push((keys[place].to_vec(), mark(main)));
        }
        for memory_limit in [1, 1000, MEMORY_LIMIT] {
            let mut sorter = Sorter::with_memory_limit(memory_limit);
            for (key, mark) in &expected {
                sorter.push(key, *mark).unwrap();
            }
            assert_eq!(sorter.spilled.is_some(), memory_limit < MEMORY_LIMIT);
            let found: Vec<_> = sorter.into_sorted().unwrap().map(Result::unwrap).collect();
            let mut expected = expected.clone();
            expected.sort();
            assert_eq!(found, expected, "{memory_limit}");
        }
    }
}
