//! Decides when a shard writes runs, and which of them merge: size-tiered merging of neighbours.
//!
//! A merge makes the run of each of its bytes 4.5 times as large, or more. So a byte is rewritten once for each such factor of growth.

use std::ops::Range;

use crate::persistence::table::runs::TableRuns;

/// A smaller shard has one file, which each flush rewrites.
pub(crate) const RUNS_FROM_BYTES: u64 = 4 << 20;
/// The runs of a pool's shards on one host. Each is an open file.
const POOL_RUNS_MAX: usize = 2_048;
const SHARD_RUNS_MAX: usize = 32;
/// The minimum ratio of a merge's size to that of its largest run. Five runs of like size reach it.
const GROWTH_MIN: f64 = 4.5;

/// Those of one shard.
#[derive(Clone, Copy)]
pub(crate) struct RunLimits {
    from_bytes: u64,
    runs_max: usize,
}

impl RunLimits {
    pub(crate) fn new(from_bytes: u64, shards: u32) -> Self {
        Self { from_bytes, runs_max: (POOL_RUNS_MAX / shards.max(1) as usize).clamp(8, SHARD_RUNS_MAX) }
    }

    pub(crate) fn is_large(self, runs: &TableRuns) -> bool {
        runs.files.len() > 1 || runs.bytes() >= self.from_bytes
    }

    /// Whether a flush writes only its changes. Otherwise it writes the whole shard.
    pub(super) fn allow_run(self, runs: &TableRuns) -> bool {
        self.is_large(runs) && runs.files.len() < self.runs_max && !runs.need_rewrite()
    }

    /// Whether more and smaller flushes cost little. With a lower limit for runs, they force merges of unlike sizes.
    pub(super) fn has_cheap_flushes(self, runs: &TableRuns) -> bool {
        self.runs_max == SHARD_RUNS_MAX && self.allow_run(runs)
    }

    /// Whether a shard with so many runs keeps its changes in memory for now, which slows its writers.
    pub(crate) const fn is_behind(self, runs: usize) -> bool {
        runs >= self.runs_max * 7 / 8
    }

    /// While the number of runs goes through this range, merges pause less and less.
    pub(crate) const fn hurry_range(self) -> Range<usize> {
        self.runs_max / 4..self.runs_max / 2
    }

    /// The runs to merge next, within `bytes_max`. `sizes` has `None` for those that are being merged.
    pub(crate) fn choose(self, sizes: &[Option<u64>], bytes_max: u64) -> Option<Range<usize>> {
        // Near the limit, the best merge has to do.
        let (mut best, mut chosen) =
            (if sizes.len() >= self.runs_max * 3 / 4 { 1.0 } else { GROWTH_MIN }, None);
        for start in 0..sizes.len() {
            let (mut total, mut largest) = (0_u64, 1_u64);
            for (last, size) in (start..).zip(sizes[start..].iter().map_while(|size| *size)) {
                (total, largest) = (total + size, largest.max(size));
                let growth = total as f64 / largest as f64;
                if growth > best && total <= bytes_max {
                    (best, chosen) = (growth, Some(start..last + 1));
                }
            }
        }
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_rewrite_a_byte_a_few_times_and_keep_up() {
        // The shards of the pool, the flushes of one, and the most bytes that merges write for each flushed byte.
        for (shards, flushes, cost_max) in [(1, 60, 2), (1, 400, 3), (1, 1_500, 4), (256, 60, 4)] {
            let (limits, mut sizes, mut written) = (RunLimits::new(0, shards), Vec::new(), 0);
            for flushed in 1..=flushes {
                sizes.push(Some(1));
                assert!(!limits.is_behind(sizes.len()), "{sizes:?}");
                while let Some(runs) = limits.choose(&sizes, u64::MAX) {
                    let total: u64 = sizes.drain(runs.clone()).flatten().sum();
                    sizes.insert(runs.start, Some(total));
                    written += total;
                }
                assert!(written <= cost_max * flushed, "{written} for {sizes:?}");
            }
        }
    }

    #[test]
    fn a_merge_spans_no_busy_run_and_keeps_to_its_size() {
        let (limits, mut sizes) = (RunLimits::new(0, 1), [Some(10); 9]);
        sizes[2] = None;
        assert_eq!([99, 50, 49].map(|most| limits.choose(&sizes, most)), [Some(3..9), Some(3..8), None]);
    }
}
