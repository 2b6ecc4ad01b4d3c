//! Decides when a host's flushes begin, and how much time they and merges may take. Both keep the rate of writers even.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use synod_protocols::prng::Prng;
use synod_storage::RunThrottle;
use synod_wire::address::stable_hash;

use crate::control::run_merges::KeptShard;
use crate::control::table_upkeep::TableUpkeep;
use crate::persistence::journal::Journal;

/// Writers notice the flush of a shard with so much memory of changes.
const LARGE_FLUSH_BYTES: usize = 24 << 20;
/// Such flushes begin within this range, in percent of the budget's part for changes.
const EARLY_PERCENT: (u64, u64) = (60, 80);
/// Beside writers, flushes and merges pause up to so many times as long as they work.
const PAUSE_RATIO_MAX: u32 = 7;

impl TableUpkeep {
    /// The memory of changes above which shards are flushed. Large flushes begin early, so that they have time for pauses.
    pub(super) fn flush_threshold(&self, shards: &[KeptShard]) -> usize {
        let part = self.budget.part();
        let Some((pool, ..)) = large_flush(shards) else { return part };
        part / 100 * early_percent(pool.node.name().as_str(), self.merges.get())
    }

    /// Below this, no shard needs a flush.
    pub(super) fn lowest_flush_threshold(&self, shards: &[KeptShard]) -> usize {
        let part = self.budget.part();
        if large_flush(shards).is_some() { part / 100 * EARLY_PERCENT.0 as usize } else { part }
    }

    /// Lets flushes and merges pause beside writers, as far as memory, runs and the disk allow.
    pub(super) fn set_pauses(&self, throttle: &RunThrottle, shards: &[KeptShard], has_writers: bool) {
        let is_awaited = Arc::strong_count(&self.awaited) > 1;
        if !has_writers || is_awaited || self.is_short.load(Ordering::Relaxed) {
            return throttle.set(0, 0);
        }
        let (changes, part) = (self.gate.changes.load(Ordering::Relaxed), self.budget.part());
        let of_shard = |journal: &mut Journal| {
            journal.run_limits.map(|it| pause_ratio(journal.records().files().len(), it.hurry_range()))
        };
        let of_merges = shards.iter().filter_map(|(.., journal)| journal.inspect(of_shard)).min();
        throttle.set(pause_ratio(changes, part / 8 * 7..part), of_merges.unwrap_or(0));
    }
}

fn large_flush(shards: &[KeptShard]) -> Option<&KeptShard> {
    shards.iter().find(|(.., journal)| journal.inspect(|it| it.usage().changes) >= LARGE_FLUSH_BYTES)
}

/// Replicas get the same changes. With one threshold, they would all flush in the same second.
fn early_percent(node: &str, flushes: u64) -> usize {
    let seed = stable_hash(node.as_bytes()).wrapping_add(flushes);
    Prng::new(seed).between(EARLY_PERCENT.0, EARLY_PERCENT.1) as usize
}

/// It falls from the maximum to zero while the backlog goes through this range.
fn pause_ratio(backlog: usize, range: Range<usize>) -> u32 {
    let left = range.end.saturating_sub(backlog).min(range.len());
    (left as u64 * u64::from(PAUSE_RATIO_MAX) / range.len().max(1) as u64) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::merge_policy::RunLimits;

    #[test]
    fn three_hosts_rarely_begin_a_flush_together() {
        let is_together = |flushes: &u64| {
            let mut percents = ["node-1", "node-2", "node-3"].map(|node| early_percent(node, *flushes));
            percents.sort_unstable();
            percents[2] - percents[0] < 3
        };
        assert!((0..200).filter(is_together).count() < 20);
    }

    #[test]
    fn pauses_end_well_before_runs_slow_writers() {
        let ratios = [1, 8, 12, 16, 32].map(|runs| pause_ratio(runs, RunLimits::new(0, 1).hurry_range()));
        assert_eq!(ratios, [7, 7, 3, 0, 0]);
        for limits in [1, 100, 4_096].map(|shards| RunLimits::new(0, shards)) {
            assert!(!limits.is_behind(limits.hurry_range().end + 2));
        }
    }
}
