//! Takes the lock of a part's rows, and retries briefly while another thread holds it.
//!
//! The lock itself yields to the kernel before an insert of another thread has ended. That system call takes longer than the insert.

use dashmap::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Maximum number of retries before a thread waits for the lock. Together they last a few microseconds at most.
const RETRIES_MAX: usize = 64;

/// Takes a shared lock.
#[inline]
pub(crate) fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.try_read().unwrap_or_else(|| retry(|| lock.try_read(), || lock.read()))
}

/// Takes an exclusive lock.
#[inline]
pub(crate) fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.try_write().unwrap_or_else(|| retry(|| lock.try_write(), || lock.write()))
}

#[cold]
fn retry<G>(mut attempt: impl FnMut() -> Option<G>, wait: impl FnOnce() -> G) -> G {
    let pause_and_attempt = |_| {
        std::hint::spin_loop();
        attempt()
    };
    (0..RETRIES_MAX).find_map(pause_and_attempt).unwrap_or_else(wait)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_waits_only_after_its_last_retry() {
        for (free_at, expected) in [(1, (1, 0)), (64, (64, 0)), (65, (64, 1))] {
            let (mut attempts, mut waits) = (0, 0);
            let attempt = || {
                attempts += 1;
                (attempts == free_at).then_some(())
            };
            retry(attempt, || waits += 1);
            assert_eq!((attempts, waits), expected);
        }
    }
}
