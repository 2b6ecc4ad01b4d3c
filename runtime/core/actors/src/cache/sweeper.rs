//! The task that removes expired entries while nobody uses the cache. It runs as long as there are entries that can expire.

use std::hash::Hash;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::runtime::Handle;

use super::table::store::CacheStore;

/// How long the task sleeps between two rounds.
const PERIOD: Duration = Duration::from_secs(1);

/// Marks the sweeper as stopped when the task ends, also when its runtime does.
struct SweeperGuard<K, V>(Weak<CacheStore<K, V>>);

impl<K, V> Drop for SweeperGuard<K, V> {
    fn drop(&mut self) {
        if let Some(store) = self.0.upgrade() {
            store.is_swept.store(false, Ordering::Release);
        }
    }
}

/// Starts the task if there is none and the caller runs in a tokio runtime.
pub(crate) fn start<K, V>(store: &Arc<CacheStore<K, V>>)
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    if !store.is_timed || store.is_swept.load(Ordering::Acquire) {
        return;
    }
    let Ok(runtime) = Handle::try_current() else { return };
    if !store.is_swept.swap(true, Ordering::AcqRel) {
        runtime.spawn(sweep(SweeperGuard(Arc::downgrade(store))));
    }
}

async fn sweep<K, V>(guard: SweeperGuard<K, V>)
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    loop {
        tokio::time::sleep(PERIOD).await;
        let Some(store) = guard.0.upgrade() else { return };
        store.forget_errors();
        for part in 0..store.parts.len() {
            while store.expire(part) {
                tokio::task::yield_now().await;
            }
        }
        if store.is_lasting() {
            drop(guard);
            // An entry may have come between the question and the answer.
            if !store.is_lasting() {
                start(&store);
            }
            return;
        }
    }
}
