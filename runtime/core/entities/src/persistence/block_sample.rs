//! Chooses the blocks of runs from which their dead bytes are estimated: a systematic sample, in proportion to their sizes.

const SAMPLES: u64 = 32;

/// Goes through the runs of a shard.
pub(super) struct BlockSample {
    step: u64,
    passed: u64,
}

impl BlockSample {
    /// `total` is the sum of the lengths of all blocks.
    pub(super) fn new(total: u64) -> Self {
        let step = (total / SAMPLES).max(1);
        Self { step, passed: step / 2 }
    }

    /// The numbers of some blocks of the next run, each with the bytes that it stands for.
    pub(super) fn choose(&mut self, lengths: &mut dyn Iterator<Item = u32>) -> Vec<(usize, u64)> {
        let mut chosen = Vec::new();
        for (number, length) in lengths.enumerate() {
            self.passed += u64::from(length);
            if self.passed >= self.step {
                chosen.push((number, self.passed - self.passed % self.step));
                self.passed %= self.step;
            }
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_block_among_many_small_ones_counts_with_its_size() {
        let chosen = BlockSample::new(32_000).choose(&mut std::iter::repeat_n(10, 1_600).chain([16_000]));
        assert_eq!((chosen.len(), chosen[0], chosen[16]), (17, (49, 1_000), (1_600, 16_000)));
        assert!(BlockSample::new(0).choose(&mut std::iter::empty()).is_empty());
    }
}
