//! The write modes of a backed cache, and the settings of write-behind.

use std::time::Duration;

use crate::retry::Backoff;

/// What [`BackedCache::put`](super::BackedCache::put) does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// Writes to the store, then caches the value.
    Through,
    /// Writes to the store, then invalidates the key. For values that are seldom read soon after a write.
    Around,
    /// Caches the value and queues the write. A crash loses queued writes.
    Behind(WriteBehind),
}

/// Settings of [`WriteMode::Behind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteBehind {
    /// How long a write waits for newer values of its key, which replace it. Default 1 s.
    pub delay: Duration,
    /// Maximum number of keys in the queue (minimum 1). A write of a further key waits. Default 10,000.
    pub keys_max: u32,
    /// Maximum number of simultaneous writes to the store (minimum 1). Default 16.
    pub concurrency: u16,
    /// Pause after the first failure of a write (minimum 1 ms). It doubles with each further one. Default 100 ms.
    pub retry_min: Duration,
    /// Maximum pause after a failure. Default 10 s.
    pub retry_max: Duration,
}

impl Default for WriteBehind {
    fn default() -> Self {
        Self {
            delay: Duration::from_secs(1),
            keys_max: 10_000,
            concurrency: 16,
            retry_min: Duration::from_millis(100),
            retry_max: Duration::from_secs(10),
        }
    }
}

impl WriteBehind {
    /// The pause after a failure that follows so many others.
    pub(super) fn pause(&self, failures: u32) -> Duration {
        Backoff::between(self.retry_min.max(Duration::from_millis(1)), self.retry_max).whole(failures)
    }
}
