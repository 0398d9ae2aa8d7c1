//! Measures how much space each prefix and the largest keys take in a database.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::AddAssign;

use super::{Keys, Selection};
use crate::base::sort::StableSort;
use crate::etcd_files::damage::Damage;
use crate::etcd_files::source::ReadAt;

/// The most prefixes that are counted separately. Further ones are counted together.
const MAX_PREFIXES: usize = 100_000;
const LARGEST_KEYS_COUNT: usize = 10;

/// The size of one prefix or key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weight {
    pub keys: u64,
    /// Bytes of their last revisions.
    pub bytes: u64,
    /// Earlier revisions and deletions that no compaction has dropped yet.
    pub old: u64,
    pub old_bytes: u64,
}

impl Weight {
    pub fn total(&self) -> u64 {
        self.bytes + self.old_bytes
    }
}

impl AddAssign for Weight {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.bytes += other.bytes;
        self.old += other.old;
        self.old_bytes += other.old_bytes;
    }
}

/// By prefix.
pub type Weights = BTreeMap<Vec<u8>, Weight>;

/// What uses the space of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpaceUsage {
    pub prefixes: Weights,
    /// The keys that use the most space with their old revisions, largest first.
    pub largest_keys: Vec<(Vec<u8>, Weight)>,
}

/// Adds up the entries of a database. A prefix consists of up to `prefix_depth` parts of a key, each ended by `/`.
pub fn measure_space_usage<S: ReadAt + ?Sized>(
    source: &S,
    selection: &Selection,
    prefix_depth: usize,
) -> Result<SpaceUsage, Damage> {
    let mut weights = Weights::new();
    let mut largest_keys: Vec<(Vec<u8>, Weight)> = Vec::new();
    for history in Keys::read(source, selection)? {
        let history = history?;
        let new = Weight {
            keys: u64::from(history.latest.is_some()),
            bytes: history.latest.map_or(0, |latest| latest.bytes),
            old: history.old_entries,
            old_bytes: history.old_bytes,
        };

        let prefix = cut_prefix(&history.key, prefix_depth);
        match weights.get_mut(prefix) {
            Some(weight) => *weight += new,
            None => {
                let prefix = if weights.len() < MAX_PREFIXES { prefix } else { &[] };
                *weights.entry(prefix.to_vec()).or_default() += new;
            }
        }

        if largest_keys.get(LARGEST_KEYS_COUNT - 1).is_none_or(|(_, smallest)| smallest.total() < new.total()) {
            largest_keys.push((history.key, new));
            largest_keys.stable_sort_by_key(|(_, weight)| Reverse(weight.total()));
            largest_keys.truncate(LARGEST_KEYS_COUNT);
        }
    }
    Ok(SpaceUsage { prefixes: weights, largest_keys })
}

/// A slash at the beginning does not end a part.
fn cut_prefix(key: &[u8], depth: usize) -> &[u8] {
    let ends = (1..key.len()).filter(|at| key[*at] == b'/');
    ends.take(depth).last().map_or(&[], |end| &key[..=end])
}

#[cfg(test)]
mod tests {
    use super::cut_prefix;

    #[test]
    fn a_prefix_has_the_requested_number_of_parts() {
        assert_eq!(cut_prefix(b"/registry/pods/shop/web", 2), b"/registry/pods/");
        assert_eq!(cut_prefix(b"/registry/pods", 2), b"/registry/");
        assert_eq!(cut_prefix(b"app/a/b", 1), b"app/");
        assert_eq!(cut_prefix(b"plain", 2), b"");
    }
}
