//! A histogram of latencies, and the number of answers in each second of their run.

use std::time::Duration;

use hdrhistogram::Histogram;

/// Durations from 1 ns to a minute, to three digits.
#[derive(Clone, Debug)]
pub(crate) struct Latencies {
    histogram: Histogram<u64>,
    /// The number of answers in each whole second of the run.
    timeline: Vec<u64>,
}

const LONGEST: u64 = 60_000_000_000;
/// A shorter run has no worst second.
const TIMELINE_SECONDS_MIN: usize = 10;
const TIMELINE_SECONDS_MAX: u64 = 86_400;

impl Default for Latencies {
    fn default() -> Self {
        let histogram = Histogram::new_with_max(LONGEST, 3).expect("bounds that a histogram can have");
        Self { histogram, timeline: Vec::new() }
    }
}

impl Latencies {
    /// Also counts the answers in each second of a run that takes `duration`.
    pub(crate) fn of_run(duration: Duration) -> Self {
        Self { timeline: vec![0; duration.as_secs().min(TIMELINE_SECONDS_MAX) as usize], ..Self::default() }
    }

    /// Adds one.
    pub(crate) fn add(&mut self, latency: Duration) {
        let nanoseconds = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        self.histogram.saturating_record(nanoseconds.clamp(1, LONGEST));
    }

    /// Adds one whose answer came `elapsed` after the start of the run.
    pub(crate) fn add_at(&mut self, elapsed: Duration, latency: Duration) {
        if let Some(count) = self.timeline.get_mut(elapsed.as_secs() as usize) {
            *count += 1;
        }
        self.add(latency);
    }

    /// The answers of the worst whole second, divided by those of the median second.
    #[allow(dead_code, reason = "the programs of `tools/versus` share this file")]
    pub(crate) fn worst_second(&self) -> Option<f64> {
        let mut counts = self.timeline.clone();
        counts.sort_unstable();
        let share = || counts[0] as f64 / counts[counts.len() / 2].max(1) as f64;
        (counts.len() >= TIMELINE_SECONDS_MIN).then(share)
    }

    /// How many.
    pub(crate) fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// The microseconds that so large a part (0 to 1) took at most.
    pub(crate) fn quantile_us(&self, part: f64) -> f64 {
        self.histogram.value_at_quantile(part) as f64 / 1_000.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_what_was_added_are_told_in_microseconds() {
        let mut all = Latencies::default();
        for _ in 0..98 {
            all.add(Duration::from_micros(100));
        }
        all.add(Duration::from_secs(100));
        all.add(Duration::from_millis(5));
        assert_eq!(all.count(), 100);
        assert!((all.quantile_us(0.5) - 100.0).abs() < 1.0);
        assert!((all.quantile_us(0.99) - 5_000.0).abs() < 50.0);
        assert!(all.quantile_us(1.0) > 59_000_000.0);
    }

    #[test]
    fn the_worst_second_counts_a_stall_but_not_answers_after_the_end() {
        let worst = |seconds: f64, counts: &[usize]| {
            let mut all = Latencies::of_run(Duration::from_secs_f64(seconds));
            for (second, &count) in (0..).zip(counts) {
                (0..count).for_each(|_| all.add_at(Duration::from_secs(second), Duration::ZERO));
            }
            all.worst_second()
        };
        assert_eq!(worst(10.5, &[8, 8, 8, 2, 8, 8, 9, 8, 8, 8, 1, 1]), Some(0.25));
        assert_eq!(worst(10.0, &[8, 8, 8, 0, 8, 8, 9, 8, 8, 8, 1]), Some(0.0));
        assert_eq!(worst(10.0, &[8, 8, 8, 8, 8, 8, 9, 8, 8]), Some(0.0));
        assert_eq!(worst(3.0, &[8, 2, 8]), None);
        assert_eq!(worst(0.0, &[]), None);
    }
}
