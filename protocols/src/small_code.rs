//! Sorts slices and builds maps with little machine code. Not for hot paths.
//!
//! The standard library compiles 13 KB of sorting for each comparison, and for each type of iterator that is collected into a `BTreeMap`.

use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Builds a map without sorting.
pub trait CollectMap<K, V> {
    /// Like `collect`, but it inserts one pair at a time. A long map can take twice the memory.
    fn collect_map(self) -> BTreeMap<K, V>;
}

/// Stable sorts that share one copy of the algorithm. They allocate a list of positions.
pub trait SortCold<T> {
    /// Like `sort_by`.
    fn sort_cold_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like `sort_by_key`.
    fn sort_cold_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.sort_cold_by(|one, other| key(one).cmp(&key(other)));
    }
}

impl<K: Ord, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<T> SortCold<T> for [T] {
    fn sort_cold_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let swaps = sorting_swaps(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        for (to, from) in swaps.into_iter().enumerate() {
            self.swap(to, from);
        }
    }
}

/// For each position in turn, the position to swap it with.
fn sorting_swaps(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut sources: Vec<usize> = (0..length).collect();
    sources.sort_by(|one, other| compare(*one, *other));
    for to in 0..length {
        let mut from = sources[to];
        // An earlier swap has moved the element.
        while from < to {
            from = sources[from];
        }
        sources[to] = from;
    }
    sources
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prng::Prng;

    #[test]
    fn results_equal_those_of_the_standard_library() {
        for length in 0..100 {
            let mut prng = Prng::new(length);
            let mut pairs: Vec<_> = (0..length).map(|position| (prng.below(9), position)).collect();
            assert_eq!(pairs.iter().copied().collect_map(), BTreeMap::from_iter(pairs.clone()));
            let mut expected = pairs.clone();
            expected.sort_by_key(|(key, _)| *key);
            pairs.sort_cold_by_key(|(key, _)| *key);
            assert_eq!(pairs, expected);
        }
    }
}
