//! Finds repeated ids, keys and unique values by their hashes, in bounded memory.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Maximum number of kept values. Further ones are compared only with these.
const SEEN_MAX: usize = 4_000_000;

#[derive(Default)]
pub(crate) struct SeenValues(BTreeSet<u64>);

impl SeenValues {
    /// Gives whether the value is the first of its sort.
    pub(crate) fn insert(&mut self, sort: &str, value: &[u8]) -> bool {
        let mut hasher = DefaultHasher::new();
        (sort, value).hash(&mut hasher);
        let hash = hasher.finish();
        if self.0.len() < SEEN_MAX { self.0.insert(hash) } else { !self.0.contains(&hash) }
    }
}
