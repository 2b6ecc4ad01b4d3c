//! A blocked Bloom filter for the hashes of names and keys (Putze, Sanders and Singler, 2007). It takes 2 bytes a name, and passes about 1 in 500 others.

use serde::{Deserialize, Serialize};

const NAMES_PER_WORD: usize = 8;

#[derive(Serialize, Deserialize)]
pub(super) struct KeyFilter(Box<[[u64; 2]]>);

impl KeyFilter {
    pub(super) fn with_capacity(names: usize) -> Self {
        Self(vec![[0; 2]; names / NAMES_PER_WORD + 1].into())
    }

    pub(super) fn insert(&mut self, hash: u64) {
        let (word, bits) = self.place_of(hash);
        self.0[word] = [self.0[word][0] | bits[0], self.0[word][1] | bits[1]];
    }

    pub(super) fn may_contain(&self, hash: u64) -> bool {
        let (word, bits) = self.place_of(hash);
        [self.0[word][0] & bits[0], self.0[word][1] & bits[1]] == bits
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }

    /// A word, and four bits in each of its halves.
    fn place_of(&self, hash: u64) -> (usize, [u64; 2]) {
        let mixed = hash.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let half =
            |it: u64| 1 << (it & 63) | 1 << (it >> 6 & 63) | 1 << (it >> 12 & 63) | 1 << (it >> 18 & 63);
        ((hash % self.0.len() as u64) as usize, [half(mixed >> 16), half(mixed >> 40)])
    }
}
