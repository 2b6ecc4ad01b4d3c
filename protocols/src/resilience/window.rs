//! [`SlidingWindow`]: counters over the recent past, in ten buckets of time.

use std::time::Duration;

use crate::types::Timestamp;

const BUCKETS: usize = 10;

/// `N` counters. A count leaves the window after nine to ten tenths of its length.
#[derive(Clone, Debug)]
pub(super) struct SlidingWindow<const N: usize> {
    bucket_ns: u64,
    /// The time of the newest bucket, divided by `bucket_ns`.
    newest: u64,
    buckets: [[u64; N]; BUCKETS],
    totals: [u64; N],
}

impl<const N: usize> SlidingWindow<N> {
    pub(super) fn new(length: Duration) -> Self {
        let bucket_ns = (Timestamp(0).after(length).0 / BUCKETS as u64).max(1);
        Self { bucket_ns, newest: 0, buckets: [[0; N]; BUCKETS], totals: [0; N] }
    }

    /// Adds to each counter and returns the totals.
    pub(super) fn add(&mut self, now: Timestamp, counts: [u64; N]) -> [u64; N] {
        self.slide(now);
        let bucket = &mut self.buckets[slot(self.newest)];
        for ((counter, total), count) in bucket.iter_mut().zip(&mut self.totals).zip(counts) {
            *counter += count;
            *total += count;
        }
        self.totals
    }

    pub(super) fn totals(&mut self, now: Timestamp) -> [u64; N] {
        self.slide(now);
        self.totals
    }

    pub(super) fn clear(&mut self) {
        (self.buckets, self.totals) = ([[0; N]; BUCKETS], [0; N]);
    }

    /// An earlier time counts as the newest bucket.
    fn slide(&mut self, now: Timestamp) {
        let present = (now.0 / self.bucket_ns).max(self.newest);
        for step in 1..=(present - self.newest).min(BUCKETS as u64) {
            let expired = std::mem::replace(&mut self.buckets[slot(self.newest + step)], [0; N]);
            for (total, count) in self.totals.iter_mut().zip(expired) {
                *total -= count;
            }
        }
        self.newest = present;
    }
}

const fn slot(bucket: u64) -> usize {
    (bucket % BUCKETS as u64) as usize
}
