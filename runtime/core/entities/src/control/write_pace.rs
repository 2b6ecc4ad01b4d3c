//! Spreads the memory that is left for changes over the time until a merge frees more.
//!
//! The result is a ceiling for the host's changes, which rises while the merge runs. Writers that stay below it never wait.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

/// Writers can wait for the end of a shorter merge.
const PACED_MERGE_MIN: Duration = Duration::from_millis(250);
/// The assumed speed until a merge has ended: 100 MB a second.
const BYTES_PER_MICROSECOND: u64 = 100;
/// Merges are behind once writers were delayed for this long, without a gap of this length.
const BEHIND_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct WritePace {
    /// That of the longer ones among recent merges.
    merge_time: Duration,
    is_measured: bool,
    /// When the wait for the next merge began, and the changes then.
    start: Option<(Instant, usize)>,
    delays: u64,
    /// The first and the last of the recent delays.
    delayed: Option<(Instant, Instant)>,
}

impl WritePace {
    pub(super) const fn note_largest_shard(&mut self, bytes: u64) {
        if !self.is_measured {
            self.merge_time = Duration::from_micros(bytes / BYTES_PER_MICROSECOND);
        }
    }

    pub(super) fn note_merge(&mut self, time: Duration) {
        (self.merge_time, self.is_measured, self.start) = (time.max(self.merge_time * 3 / 4), true, None);
    }

    /// `total` counts all delayed writes so far.
    pub(super) fn note_delays(&mut self, now: Instant, total: u64) {
        self.delayed = self.delayed.filter(|(_, last)| now - *last < BEHIND_AFTER);
        if std::mem::replace(&mut self.delays, total) != total {
            self.delayed.get_or_insert((now, now)).1 = now;
        }
    }

    pub(super) fn is_behind(&self) -> bool {
        self.delayed.is_some_and(|(first, last)| last - first >= BEHIND_AFTER)
    }

    /// Merges begin at the start of `slack`, and writers stop at its end. `None` if merges are too quick for pacing.
    ///
    /// Writers get an eighth of what is left at once, and six eighths evenly. They approach the rest ever more slowly if the merge is late.
    pub(super) fn ceiling(&mut self, now: Instant, changes: usize, slack: Range<usize>) -> Option<usize> {
        self.start = (changes > slack.start).then_some(self.start.unwrap_or((now, changes.min(slack.end))));
        if self.merge_time < PACED_MERGE_MIN {
            return None;
        }
        let (since, base) = self.start.unwrap_or((now, slack.start));
        // A pause precedes the merge, and its shard has grown.
        let progress = (now - since).as_secs_f64() / (1.5 * self.merge_time.as_secs_f64());
        let eighths = if progress <= 1.0 { 1.0 + 6.0 * progress } else { 8.0 - 1.0 / progress };
        Some(base + (slack.end.saturating_sub(base) as f64 * eighths / 8.0) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_ceiling_rises_evenly_during_a_slow_merge_and_never_reaches_the_stop() {
        let (mut pace, start) = (WritePace::default(), Instant::now());
        pace.note_largest_shard(1 << 20);
        assert_eq!(pace.ceiling(start, 0, 1_000..2_000), None);
        pace.note_largest_shard(800_000_000);
        assert_eq!(pace.ceiling(start, 0, 1_000..2_000), Some(1_125), "writers can cause a merge");
        for (seconds, ceiling) in [(0, 1_300), (3, 1_450), (6, 1_600), (12, 1_900), (24, 1_950), (48, 1_975)]
        {
            assert_eq!(pace.ceiling(start + SECOND * seconds, 1_200, 1_000..2_000), Some(ceiling));
        }
        pace.note_merge(Duration::ZERO);
        assert_eq!(
            pace.ceiling(start + SECOND * 50, 1_600, 1_000..2_000),
            Some(1_650),
            "one small shard ends no pacing"
        );
    }

    #[test]
    fn merges_are_behind_while_delays_last() {
        let (mut pace, start) = (WritePace::default(), Instant::now());
        for (seconds, total, is_behind) in
            [(0, 1, false), (3, 2, false), (6, 3, true), (9, 3, true), (11, 4, false)]
        {
            pace.note_delays(start + SECOND * seconds, total);
            assert_eq!(pace.is_behind(), is_behind, "after {seconds} s");
        }
    }
}
