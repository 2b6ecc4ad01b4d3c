//! Estimates how often a key was seen lately: a count-min sketch of four-bit counters that are halved from time to time (Einziger, Friedman
//! and Manes, *TinyLFU: a highly efficient cache admission policy*, ACM ToS 2017, §3).

/// The highest count.
const COUNT_MAX: u8 = 15;
/// Counters are halved after so many counts for each entry of the cache.
const SAMPLE_FACTOR: u64 = 12;
/// What stays of the counters of a byte when they are halved.
const HALVES: u8 = 0x77;
/// Entries of the cache for each block. A block is a cache line, so that a key costs one access to memory.
const BLOCK: usize = 8;

/// Estimates frequencies of up to 15. Takes 8 to 16 bytes for each entry of the cache.
#[derive(Clone, Debug)]
pub(super) struct Sketch {
    blocks: Vec<CounterBlock>,
    /// Counts since the counters were halved last.
    counted: u64,
}

/// Two counters in each byte, and a quarter of the bytes for each of the four rows.
#[derive(Clone, Copy, Debug)]
#[repr(align(64))]
struct CounterBlock([u8; 64]);

impl Sketch {
    pub(super) fn new() -> Self {
        Self { blocks: vec![CounterBlock([0; 64])], counted: 0 }
    }

    /// Makes room for a cache of so many entries. Both halves of a table that grows start with the counts of the whole.
    #[inline]
    pub(super) fn grow(&mut self, entries: usize) {
        while self.blocks.len() * BLOCK < entries {
            self.blocks.extend_from_within(..);
        }
    }

    /// Counts a key so many times. Raises only the counters that are below its new estimate (conservative update), which disturbs other keys less.
    #[inline]
    pub(super) fn count(&mut self, hash: u64, times: u8) {
        let (block, places) = self.places(hash);
        let bytes = &mut self.blocks[block].0;
        let count = |row: usize| bytes[places[row].0] >> places[row].1 & COUNT_MAX;
        let counts = [count(0), count(1), count(2), count(3)];
        let old = counts[0].min(counts[1]).min(counts[2]).min(counts[3]);
        let new = old.saturating_add(times).min(COUNT_MAX);
        // A write would take the cache line from other cores.
        if new == old {
            return;
        }
        for row in 0..places.len() {
            bytes[places[row].0] += new.saturating_sub(counts[row]) << places[row].1;
        }
        self.counted += u64::from(new - old);
        if self.counted >= SAMPLE_FACTOR * (self.blocks.len() * BLOCK) as u64 {
            self.halve();
        }
    }

    /// How often a key was counted, or more.
    #[inline]
    pub(super) fn frequency(&self, hash: u64) -> u8 {
        let (block, places) = self.places(hash);
        let bytes = &self.blocks[block].0;
        let count = |row: usize| bytes[places[row].0] >> places[row].1 & COUNT_MAX;
        count(0).min(count(1)).min(count(2)).min(count(3))
    }

    #[cold]
    fn halve(&mut self) {
        for byte in self.blocks.iter_mut().flat_map(|block| &mut block.0) {
            *byte = *byte >> 1 & HALVES;
        }
        self.counted /= 2;
    }

    /// The block of a key, and the byte and the shift of its counter in each row.
    #[inline]
    fn places(&self, hash: u64) -> (usize, [(usize, u32); 4]) {
        // Multiplications and shifts spread the hash, whose bits may already have chosen the part of a cache that this is for.
        let bits = (hash ^ hash >> 32).wrapping_mul(0xD6E8_FEB8_6659_FD93);
        let bits = (bits ^ bits >> 32).wrapping_mul(0xD6E8_FEB8_6659_FD93);
        let place = |row: usize| {
            let own = bits >> (32 + 5 * row);
            (row * 16 + (own & 15) as usize, (own >> 2 & 4) as u32)
        };
        (bits as u32 as usize & (self.blocks.len() - 1), [place(0), place(1), place(2), place(3)])
    }
}
