//! The suspicion timeout, which shrinks as more nodes confirm the suspicion (Lifeguard §IV-B).

use std::collections::BTreeSet;
use std::time::Duration;

use crate::types::{NodeId, Timestamp};

/// A node did not answer, and helpers did not reach it either.
#[derive(Clone, Debug)]
pub(super) struct Suspicion {
    since: Timestamp,
    /// The helpers that got no answer.
    confirmed_by: BTreeSet<NodeId>,
}

impl Suspicion {
    pub(super) fn new(since: Timestamp) -> Self {
        Self { since, confirmed_by: BTreeSet::new() }
    }

    pub(super) fn confirm(&mut self, helper: NodeId) {
        self.confirmed_by.insert(helper);
    }

    /// When the node is to be reported.
    pub(super) fn end(&self, helpers: usize, min: Duration, max: Duration) -> Timestamp {
        self.since.after(wait_time(self.confirmed_by.len(), helpers, min, max))
    }

    /// This node was held up for some time, in which it could not have heard an answer.
    pub(super) fn prolong(&mut self, time: Duration) {
        self.since = self.since.after(time);
    }
}

/// max − (max − min) · log(confirmations + 1) / log(helpers + 1), at least `min`.
fn wait_time(confirmations: usize, helpers: usize, min: Duration, max: Duration) -> Duration {
    let range = max.saturating_sub(min).as_nanos();
    let (part, whole) = (log2(confirmations.min(helpers) + 1), log2(helpers + 1));
    let off = if whole == 0 { range } else { range * u128::from(part) / u128::from(whole) };
    max - Duration::from_nanos(u64::try_from(off).unwrap_or(u64::MAX)).min(max)
}

/// The binary logarithm in 65,536ths, from whole numbers only: equal on every machine.
fn log2(number: usize) -> u64 {
    let whole = number.ilog2();
    // The number between one and two, as a fraction of 2^32; each squaring gives one more binary digit.
    let mut rest = ((number as u128) << 32) >> whole;
    let mut log = u64::from(whole);
    for _ in 0..16 {
        rest = (rest * rest) >> 32;
        log <<= 1;
        if rest >= 2 << 32 {
            rest >>= 1;
            log |= 1;
        }
    }
    log
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of memberlist's `suspicion_test.go`: three helpers, 2 to 30 seconds.
    #[test]
    fn confirmations_shorten_it_as_published() {
        let wait_time = |confirmations| {
            wait_time(confirmations, 3, Duration::from_secs(2), Duration::from_secs(30)).as_millis()
        };
        assert_eq!([0, 1, 2, 3, 4, 5].map(wait_time), [30_000, 16_000, 7_810, 2_000, 2_000, 2_000]);
    }

    #[test]
    fn alone_a_node_waits_for_the_least_time() {
        assert_eq!(wait_time(0, 0, Duration::from_secs(2), Duration::from_secs(30)), Duration::from_secs(2));
    }
}
