//! Counts the keys of a database that are not deleted, in bounded memory.

use std::collections::HashSet;
use std::hash::{BuildHasherDefault, Hasher};
use std::io;

use super::damage::Damage;
use super::key_value::Revision;
use super::keys::{EntrySummary, Sorter, sort_error};

/// The most hashes that are kept in memory. They take 38 MB.
const MAX_IN_MEMORY: usize = 3_000_000;

/// Takes the entries of the bucket `key` in the order of their revisions.
pub(super) struct LiveKeys {
    limit: usize,
    hashes: HashSet<u64, BuildHasherDefault<IdentityHasher>>,
    /// Once `hashes` was full, the entries of all keys that are not in it.
    overflow: Option<io::Result<Sorter>>,
}

/// A hasher for numbers that are hashes themselves.
#[derive(Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _bytes: &[u8]) {}

    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }
}

impl Default for LiveKeys {
    fn default() -> Self {
        Self { limit: MAX_IN_MEMORY, hashes: HashSet::default(), overflow: None }
    }
}

impl LiveKeys {
    pub(super) fn add(&mut self, key_hash: u64, revision: Revision, deleted: bool) {
        if deleted && self.hashes.remove(&key_hash) {
            return;
        }
        match &mut self.overflow {
            None if !deleted => {
                self.hashes.insert(key_hash);
                if self.hashes.len() >= self.limit {
                    self.overflow = Some(Ok(Sorter::default()));
                }
            }
            Some(Ok(sorter)) if !self.hashes.contains(&key_hash) => {
                if let Err(error) =
                    sorter.push(&key_hash.to_be_bytes(), EntrySummary { revision, deleted, ..EntrySummary::default() })
                {
                    self.overflow = Some(Err(error));
                }
            }
            _ => {}
        }
    }

    pub(super) fn count(self) -> Result<u64, Damage> {
        let count_sorted = |sorter: io::Result<Sorter>| -> io::Result<u64> {
            let mut sorted = sorter?.into_sorted()?;
            let mut count = 0;
            while let Some((hash, mark)) = sorted.next().transpose()? {
                count += u64::from(!mark.deleted && sorted.peek() != Some(hash.as_slice()));
            }
            Ok(count)
        };
        // A failure of the temporary file says nothing about the database.
        let failed = |error: io::Error| Damage { unreadable: true, ..sort_error(&error) };
        Ok(self.hashes.len() as u64 + self.overflow.map_or(Ok(0), count_sorted).map_err(failed)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_count_does_not_depend_on_the_memory_limit() {
        for limit in [1, 7, 40, MAX_IN_MEMORY] {
            let (mut keys, mut expected) = (LiveKeys { limit, ..LiveKeys::default() }, HashSet::new());
            for main in 0..1000_u64 {
                let (hash, deleted) = (main * 31 % 101, main % 7 < 3);
                keys.add(hash, Revision::first_of(main), deleted);
                let _ = if deleted { expected.remove(&hash) } else { expected.insert(hash) };
                assert!(keys.hashes.len() <= limit);
            }
            assert_eq!(keys.count().unwrap(), expected.len() as u64, "{limit}");
        }
    }
}
