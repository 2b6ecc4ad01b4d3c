//! A lock for each key that is being written, so that the cache and its backing store see the writes of a key in the same order.

use std::hash::Hash;
use std::sync::Arc;

use dashmap::DashMap;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// Each lock with the number of callers that hold it or wait for it.
type Locks<K> = DashMap<K, (Arc<Mutex<()>>, usize)>;

/// Fair locks by key. An unused one takes no memory.
pub(super) struct KeyLocks<K>(Arc<Locks<K>>);

/// Releases the lock of a key when dropped.
pub(super) struct KeyGuard<K: Hash + Eq> {
    locks: Arc<Locks<K>>,
    key: K,
    held: Option<OwnedMutexGuard<()>>,
}

impl<K: Hash + Eq + Clone> KeyLocks<K> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    pub(super) async fn lock(&self, key: &K) -> KeyGuard<K> {
        let lock = {
            let mut entry = self.0.entry(key.clone()).or_default();
            entry.1 += 1;
            entry.0.clone()
        };
        // Made before the wait, so that a cancelled caller is counted out too.
        let mut guard = KeyGuard { locks: self.0.clone(), key: key.clone(), held: None };
        guard.held = Some(lock.lock_owned().await);
        guard
    }
}

impl<K: Hash + Eq> Drop for KeyGuard<K> {
    fn drop(&mut self) {
        self.locks.remove_if_mut(&self.key, |_, (_, callers)| {
            *callers -= 1;
            *callers == 0
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_lock_excludes_its_key_only_and_leaves_nothing_behind() {
        let locks = KeyLocks::new();
        let first = locks.lock(&1).await;
        for _ in 0..2 {
            assert!(locks.lock(&1).now_or_never().is_none());
            assert!(locks.lock(&2).now_or_never().is_some());
        }
        drop(first);
        assert!(locks.0.is_empty());
    }
}
