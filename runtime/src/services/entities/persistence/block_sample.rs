//! Chooses the blocks of a file from which its dead bytes are estimated: a systematic sample, in proportion to their sizes.

const SAMPLES: u64 = 32;

/// The numbers of some blocks, each with the bytes that it stands for. `total` is the sum of `lengths`.
pub(super) fn sample_blocks(lengths: &mut dyn Iterator<Item = u32>, total: u64) -> Vec<(usize, u64)> {
    let (step, mut chosen) = ((total / SAMPLES).max(1), Vec::new());
    let mut passed = step / 2;
    for (number, length) in lengths.enumerate() {
        passed += u64::from(length);
        if passed >= step {
            chosen.push((number, passed - passed % step));
            passed %= step;
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_block_among_many_small_ones_counts_with_its_size() {
        let chosen = sample_blocks(&mut std::iter::repeat_n(10, 1_600).chain([16_000]), 32_000);
        assert_eq!((chosen.len(), chosen[0], chosen[16]), (17, (49, 1_000), (1_600, 16_000)));
        assert!(sample_blocks(&mut std::iter::empty(), 0).is_empty());
    }
}
