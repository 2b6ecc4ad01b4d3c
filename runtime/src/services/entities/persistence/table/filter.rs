//! A blocked Bloom filter of names (Putze, Sanders and Singler, 2007). It takes 2 bytes a name, and passes about 1 in 500 others.

use crate::address::stable_hash;

const NAMES_PER_WORD: usize = 8;
const BITS_PER_NAME: u32 = 8;

pub(super) struct NameFilter(Vec<u128>);

impl NameFilter {
    pub(super) fn with_capacity(names: usize) -> Self {
        Self(vec![0; names / NAMES_PER_WORD + 1])
    }

    pub(super) fn insert(&mut self, name: &str) {
        let (word, bits) = self.place_of(name);
        self.0[word] |= bits;
    }

    pub(super) fn may_contain(&self, name: &str) -> bool {
        let (word, bits) = self.place_of(name);
        self.0[word] & bits == bits
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }

    fn place_of(&self, name: &str) -> (usize, u128) {
        let hash = stable_hash(name.as_bytes());
        let mixed = hash.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 8;
        let bits = (0..BITS_PER_NAME).fold(0, |bits, bit| bits | 1 << (mixed >> (7 * bit) & 127));
        ((hash % self.0.len() as u64) as usize, bits)
    }
}
