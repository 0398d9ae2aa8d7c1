//! Chooses the ranges in which to read many keys, a page at a time.
//!
//! etcd counts all keys of the requested range, whatever the limit. If every page ended where the whole range ends, the
//! cost to etcd would be quadratic. So after each full page, the next range ends within a few times the distance that
//! has been read so far, and the same rule applies inside that range.

/// How much wider each range is than the part before it. Larger values save few requests, and make etcd count more.
const GROWTH_BITS: usize = 1;

/// The keys from `from` up to, but without, `below`. An empty `below` means no end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub from: Vec<u8>,
    pub below: Vec<u8>,
}

impl KeyRange {
    pub fn all() -> Self {
        Self::with_prefix(&[])
    }

    pub fn with_prefix(prefix: &[u8]) -> Self {
        Self { from: prefix.to_vec(), below: end_of_prefix(prefix) }
    }

    pub fn of_key(key: &[u8]) -> Self {
        Self::spanning(key, key)
    }

    pub fn spanning(first: &[u8], last: &[u8]) -> Self {
        Self { from: first.to_vec(), below: key_after(last) }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.from.as_slice() <= key && is_below(key, &self.below)
    }
}

/// The position of a paged read.
#[derive(Debug)]
pub struct KeyPages {
    from: Vec<u8>,
    /// Nested ranges, the innermost last. Empty once all keys are read.
    levels: Vec<Level>,
}

#[derive(Debug)]
struct Level {
    below: Vec<u8>,
    /// The first key that a request for this level has returned.
    first_key: Option<Vec<u8>>,
}

impl KeyPages {
    pub fn new(range: KeyRange) -> Self {
        // No cluster has the empty key, and etcd does not accept it.
        let from = if range.from.is_empty() { vec![0] } else { range.from };
        Self { from, levels: vec![Level { below: range.below, first_key: None }] }
    }

    /// The range to request, or `None` after the last page.
    pub fn next_range(&self) -> Option<KeyRange> {
        self.levels.last().map(|level| KeyRange { from: self.from.clone(), below: level.below.clone() })
    }

    /// Takes the keys of the response to [`Self::next_range`], and whether etcd has more in that range.
    pub fn advance<'k>(&mut self, mut keys: impl DoubleEndedIterator<Item = &'k [u8]>, more: bool) {
        let Some(level) = self.levels.last_mut() else { return };
        let Some(first) = keys.next().filter(|_| more) else { return self.finish_level() };
        let last = keys.next_back().unwrap_or(first);

        let below = end_of_block(level.first_key.get_or_insert_with(|| first.to_vec()), last);
        if !below.is_empty() && is_below(&below, &level.below) {
            self.levels.push(Level { below, first_key: None });
        } else {
            // The distance from the first key has become too coarse a measure.
            level.first_key = None;
        }
        self.skip_to(key_after(last));
    }

    /// Leaves out the keys before `key`.
    pub fn skip_to(&mut self, key: Vec<u8>) {
        if key > self.from {
            self.levels.retain(|level| is_below(&key, &level.below));
            self.from = key;
        }
    }

    fn finish_level(&mut self) {
        if let Some(level) = self.levels.pop() {
            self.skip_to(level.below);
        }
    }
}

fn is_below(key: &[u8], below: &[u8]) -> bool {
    below.is_empty() || key < below
}

fn key_after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The first key after all those that begin with `prefix`. Empty if there is none.
fn end_of_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while end.last() == Some(&u8::MAX) {
        end.pop();
    }
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end
}

/// The end of the keys that share nearly as many leading bits with `last` as `first` does.
fn end_of_block(first: &[u8], last: &[u8]) -> Vec<u8> {
    let equal_bytes = first.iter().zip(last).take_while(|(one, other)| one == other).count();
    let equal_bits = match (first.get(equal_bytes), last.get(equal_bytes)) {
        (Some(one), Some(other)) => (one ^ other).leading_zeros() as usize,
        _ => 0,
    };

    let bits = (equal_bytes * 8 + equal_bits).saturating_sub(GROWTH_BITS);
    let mut prefix = last[..=bits / 8].to_vec();
    prefix[bits / 8] |= u8::MAX >> (bits % 8);
    end_of_prefix(&prefix)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Makes the key with a number.
    type Layout<'a> = &'a dyn Fn(usize) -> Vec<u8>;

    #[derive(Debug, Default)]
    struct Reading {
        keys: Vec<Vec<u8>>,
        requests: usize,
        /// The keys that etcd visits in its index.
        counted: usize,
    }

    /// `keys` must be sorted.
    fn read_all(keys: &[Vec<u8>], range: KeyRange, limit: usize) -> Reading {
        let mut reading = Reading::default();
        let mut pages = KeyPages::new(range);
        while let Some(KeyRange { from, below }) = pages.next_range() {
            assert!(is_below(&from, &below) && !from.is_empty(), "{from:?} {below:?}");
            let found =
                &keys[keys.partition_point(|key| *key < from)..keys.partition_point(|key| is_below(key, &below))];
            let page = &found[..found.len().min(limit)];
            pages.advance(page.iter().map(Vec::as_slice), page.len() < found.len());

            reading.keys.extend_from_slice(page);
            reading.requests += 1;
            reading.counted += found.len();
        }
        reading
    }

    #[test]
    fn etcd_counts_each_key_only_a_few_times() {
        const KEYS: usize = 50_000;
        const PAGE: usize = 100;
        let mix = |number: usize| (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let kinds = ["configmaps", "events", "pods", "secrets", "services/specs", "stable.example.com/crontabs"];
        let layouts: [(&str, Layout<'_>); 6] = [
            ("numbers", &|n| format!("/app/{n}").into()),
            ("padded numbers", &|n| format!("/registry/pods/default/pod-{n:012}").into()),
            ("hashes", &|n| format!("{:016x}", mix(n)).into()),
            ("bytes", &|n| mix(n).to_be_bytes().into()),
            ("namespaces", &|n| format!("/registry/{}/team-{}/web-{:x}", kinds[n % 6], n / 6 % 200, mix(n)).into()),
            ("groups of more than a page", &|n| format!("/{:x}/a-long-common-name-{n}", mix(n / 125)).into()),
        ];

        for (name, layout) in layouts {
            let mut keys: Vec<Vec<u8>> = (0..KEYS).map(layout).collect();
            keys.sort();
            let reading = read_all(&keys, KeyRange::all(), PAGE);

            assert!(reading.keys == keys, "{name}");
            // With one end for all pages, it would be 250 times.
            assert!(reading.counted < 25 * KEYS, "{name}: {} times", reading.counted / KEYS);
            assert!(reading.requests < 2 * KEYS / PAGE, "{name}: {} requests", reading.requests);
        }
    }

    proptest! {
        #[test]
        fn every_key_of_the_range_is_read_once(
            keys in prop::collection::btree_set(prop::collection::vec(prop::sample::select(&[0, 1, 47, 128, 254, 255][..]), 1..5), 0..60),
            prefix in prop::collection::vec(prop::sample::select(&[0, 47, 255][..]), 0..2),
            limit in 1..5_usize,
        ) {
            let keys: Vec<Vec<u8>> = keys.into_iter().collect();
            let expected: Vec<Vec<u8>> = keys.iter().filter(|key| key.starts_with(&prefix)).cloned().collect();
            prop_assert_eq!(read_all(&keys, KeyRange::with_prefix(&prefix), limit).keys, expected);
        }
    }
}
