//! The requests of one peer that their callers have given up and that may still wait before an actor.
//!
//! Best effort: a request that has begun goes on, and when very many are given up the oldest are forgotten and carried out.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// How many are remembered.
const REMEMBERED: usize = 1 << 12;

/// The requests, by correlation.
#[derive(Default)]
pub(crate) struct Cancelled {
    asks: Mutex<CancelledSet>,
    /// Looked at for every request.
    count: AtomicUsize,
}

#[derive(Default)]
struct CancelledSet {
    known: BTreeSet<u64>,
    /// In the order in which their cancels came; some may be known no longer.
    order: VecDeque<u64>,
}

impl Cancelled {
    /// A caller has given up.
    pub(crate) fn enter(&self, correlation: u64) {
        let mut asks = self.asks.lock();
        if asks.known.insert(correlation) {
            asks.order.push_back(correlation);
        }
        if asks.order.len() > REMEMBERED
            && let Some(oldest) = asks.order.pop_front()
        {
            asks.known.remove(&oldest);
        }
        self.count.store(asks.known.len(), Ordering::Release);
    }

    /// Whether the caller of a request whose turn has come has given up.
    pub(crate) fn take(&self, correlation: u64) -> bool {
        if self.count.load(Ordering::Acquire) == 0 {
            return false;
        }
        let mut asks = self.asks.lock();
        let found = asks.known.remove(&correlation);
        self.count.store(asks.known.len(), Ordering::Release);
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_found_once_and_the_oldest_are_forgotten() {
        let cancelled = Cancelled::default();
        assert!(!cancelled.take(1));
        // The numbers say nothing of the order.
        for correlation in (0..REMEMBERED as u64 + 1).rev() {
            cancelled.enter(correlation);
        }
        assert!(!cancelled.take(REMEMBERED as u64), "forgotten");
        assert!(cancelled.take(0) && !cancelled.take(0));
    }
}
