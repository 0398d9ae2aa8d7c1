//! Stable sorting that is compiled once.
//!
//! The standard library compiles its whole sort again for each closure, and for each iterator that is collected into a
//! `BTreeMap`. These methods give the same results with little code for each caller. They compare through a pointer,
//! so a hot path with millions of items should use the standard methods.

use std::cmp::Ordering;
use std::collections::BTreeMap;

pub trait StableSort<T> {
    fn stable_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn stable_sort_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> StableSort<T> for [T] {
    fn stable_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let mut targets = find_sorted_positions(self.len(), &mut |one, other| compare(&self[one], &self[other]));

        // Each swap puts one item in its final position.
        for position in 0..self.len() {
            while targets[position] != position {
                let target = targets[position];
                self.swap(position, target);
                targets.swap(position, target);
            }
        }
    }

    fn stable_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.stable_sort_by(|one, other| key(one).cmp(&key(other)));
    }
}

/// The position of each item after sorting. `compare` takes the current positions of two items.
fn find_sorted_positions(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut sources: Vec<usize> = (0..count).collect();
    sources.sort_by(|one, other| compare(*one, *other));

    let mut targets = vec![0; count];
    for (target, source) in sources.into_iter().enumerate() {
        targets[source] = target;
    }
    targets
}

pub trait CollectMap<K: Ord, V>: Iterator<Item = (K, V)> + Sized {
    /// Like `collect`. The last value of a repeated key wins.
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sorts_like_the_standard_library(mut items in prop::collection::vec((0..8u8, any::<u16>()), 0..100)) {
            let mut expected = items.clone();
            expected.sort_by_key(|(key, _)| *key);

            items.stable_sort_by_key(|(key, _)| *key);
            prop_assert_eq!(items, expected);
        }

        #[test]
        fn collects_like_the_standard_library(items in prop::collection::vec((0..8u8, any::<u16>()), 0..20)) {
            let expected: BTreeMap<u8, u16> = items.iter().copied().collect();
            prop_assert_eq!(items.into_iter().collect_map(), expected);
        }
    }
}
