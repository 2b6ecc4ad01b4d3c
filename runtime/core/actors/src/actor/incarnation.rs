//! The incarnation under which peers know this process. It grows when the node joins its cluster again.
//!
//! Not how it is chosen: `start` does that, and keeps the last one on the disk.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;

/// The present incarnation.
pub struct CurrentIncarnation {
    number: AtomicU64,
    changed: Notify,
}

impl CurrentIncarnation {
    pub(crate) fn new(first: u64) -> Self {
        Self { number: AtomicU64::new(first), changed: Notify::new() }
    }

    pub(crate) fn number(&self) -> u64 {
        self.number.load(Ordering::Acquire)
    }

    /// Takes a later one; an earlier one changes nothing.
    pub fn renew(&self, later: u64) {
        self.number.fetch_max(later, Ordering::AcqRel);
        self.changed.notify_waiters();
    }

    /// Completes when `incarnation` is an earlier one.
    pub async fn until_after(&self, incarnation: u64) {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            // Registered before the look, so that a change in between is not missed.
            changed.as_mut().enable();
            if self.number() > incarnation {
                return;
            }
            changed.await;
        }
    }
}
