//! Counts the calls and failures of the last five to ten seconds.
//!
//! Buckets of time, and not a moving average, so that old failures also expire at low traffic.

use crate::types::Timestamp;

const BUCKET_NANOS: u64 = 5_000_000_000;

/// Finished calls, and how many of them failed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FailureCount {
    pub(super) calls: u64,
    pub(super) failures: u64,
}

/// The present bucket and the one before it.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureWindow {
    number: u64,
    buckets: [FailureCount; 2],
}

impl FailureWindow {
    /// The bucket for calls that end at `now`.
    pub(super) fn present(&mut self, now: Timestamp) -> &mut FailureCount {
        let number = self.number.max(now.0 / BUCKET_NANOS);
        match number - self.number {
            0 => {}
            1 => self.buckets = [FailureCount::default(), self.buckets[0]],
            _ => self.buckets = Default::default(),
        }
        self.number = number;
        &mut self.buckets[0]
    }

    pub(super) fn total(&mut self, now: Timestamp) -> FailureCount {
        let (present, previous) = (*self.present(now), self.buckets[1]);
        FailureCount { calls: present.calls + previous.calls, failures: present.failures + previous.failures }
    }

    /// Removes the calls that `part` counted too.
    pub(super) fn subtract(&mut self, now: Timestamp, mut part: Self) {
        self.present(now);
        part.present(now);
        for (whole, part) in self.buckets.iter_mut().zip(part.buckets) {
            whole.calls = whole.calls.saturating_sub(part.calls);
            whole.failures = whole.failures.saturating_sub(part.failures);
        }
    }
}
