//! A cache with a backing store, as a program sees it.

use std::borrow::Borrow;
use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Handle;

use super::backing::{self, BackingStore, CacheWriteError};
use super::behind::Flusher;
use super::locks::KeyLocks;
use super::mode::WriteMode;
use crate::actor::CallRules;
use crate::cache::{Cache, LoadError};

/// A [`Cache`] that loads from a [`BackingStore`] and writes to it. Clones share everything.
///
/// With write-behind, call [`shutdown`](Self::shutdown) before the runtime ends. Queued writes outlive the last clone, but not the runtime.
pub struct BackedCache<K, V, S> {
    tiers: Arc<Tiers<K, V, S>>,
}

struct Tiers<K, V, S> {
    cache: Cache<K, V>,
    store: Arc<S>,
    mode: WriteMode,
    /// Only for write-behind.
    flusher: Option<Arc<Flusher<K, V, S>>>,
    locks: KeyLocks<K>,
    runtime: Handle,
    is_closed: AtomicBool,
}

impl<K, V, S> Clone for BackedCache<K, V, S> {
    fn clone(&self) -> Self {
        Self { tiers: self.tiers.clone() }
    }
}

impl<K, V, S> fmt::Debug for BackedCache<K, V, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackedCache").field("mode", &self.tiers.mode).finish_non_exhaustive()
    }
}

impl<K, V, S> BackedCache<K, V, S>
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
    S: BackingStore<K, V>,
{
    /// Puts a cache in front of a store. Writes run as tasks of the current runtime.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn new(cache: Cache<K, V>, store: S, mode: WriteMode) -> Self {
        let store = Arc::new(store);
        let flusher = match mode {
            WriteMode::Through | WriteMode::Around => None,
            WriteMode::Behind(settings) => Some(Arc::new(Flusher::new(store.clone(), settings))),
        };
        let (locks, runtime, is_closed) = (KeyLocks::new(), Handle::current(), AtomicBool::new(false));
        Self { tiers: Arc::new(Tiers { cache, store, mode, flusher, locks, runtime, is_closed }) }
    }

    /// The value of a key, loaded and refreshed as by [`Cache::get_or_refresh`]. It reflects every [`put`](Self::put) that has returned.
    ///
    /// # Errors
    /// The error of the store.
    pub async fn get<Q>(&self, key: &Q) -> Result<V, LoadError>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
    {
        self.tiers.cache.get_or_refresh(key, || self.tiers.clone().load(key.to_owned())).await
    }

    /// Writes a value as the [`WriteMode`] says. Writes of one key take effect in order. A write that has begun finishes even if you drop
    /// this future.
    ///
    /// # Errors
    /// After a shutdown, or when the store fails. Write-behind retries instead of reporting errors of the store.
    pub async fn put(&self, key: K, value: V) -> Result<(), CacheWriteError> {
        CallRules::begin_write_or(|reason| CacheWriteError::Store(reason.into()))?;
        let guard = self.tiers.locks.lock(&key).await;
        if self.tiers.is_closed.load(Ordering::Acquire) {
            return Err(CacheWriteError::Closed);
        }
        if let Some(flusher) = &self.tiers.flusher {
            flusher.enqueue(&key, value.clone(), &self.tiers.runtime).await?;
            self.tiers.cache.insert(key, value);
            return Ok(());
        }
        let tiers = self.tiers.clone();
        let write = self.tiers.runtime.spawn(async move {
            let _guard = guard;
            tiers.write(key, value).await
        });
        write.await.unwrap_or_else(|ended| Err(CacheWriteError::Store(ended.into())))
    }

    /// Starts all queued writes now, and waits until the store has them. Waits for as long as the store fails.
    ///
    /// # Errors
    /// When a shutdown gave up one of these writes.
    pub async fn flush(&self) -> Result<(), CacheWriteError> {
        let Some(flusher) = &self.tiers.flusher else { return Ok(()) };
        flusher.flush().await
    }

    /// Rejects further writes, and flushes the queued ones for at most `limit`. Reads keep working.
    ///
    /// # Errors
    /// The values that the store has not acknowledged, oldest first. Their writes are cancelled and may have taken effect.
    pub async fn shutdown(&self, limit: Duration) -> Result<(), Vec<(K, V)>> {
        self.tiers.is_closed.store(true, Ordering::Release);
        let Some(flusher) = &self.tiers.flusher else { return Ok(()) };
        let unwritten = flusher.shutdown(limit).await;
        for (key, _) in &unwritten {
            // The put of this value may not have cached it yet.
            let _guard = self.tiers.locks.lock(key).await;
            self.tiers.cache.invalidate(key);
        }
        if unwritten.is_empty() { Ok(()) } else { Err(unwritten) }
    }

    /// The number of keys whose latest value the store has not acknowledged. Always 0 without write-behind.
    #[must_use]
    pub fn queued(&self) -> usize {
        self.tiers.flusher.as_ref().map_or(0, |flusher| flusher.len())
    }

    /// The cache itself, for statistics and invalidation. Its calls change neither the store nor queued writes.
    #[must_use]
    pub fn cache(&self) -> &Cache<K, V> {
        &self.tiers.cache
    }
}

impl<K, V, S> Tiers<K, V, S>
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
    S: BackingStore<K, V>,
{
    /// A queued value comes first: the cache may have evicted it, and the store has an older one.
    async fn load(self: Arc<Self>, key: K) -> Result<V, S::Error> {
        match self.flusher.as_ref().and_then(|flusher| flusher.unwritten(&key)) {
            Some(value) => Ok(value),
            None => self.store.load(&key).await,
        }
    }

    /// Changes the cache after the store, which also discards loads that ran during the write.
    async fn write(&self, key: K, value: V) -> Result<(), CacheWriteError> {
        let result = backing::write(&*self.store, &key, &value).await;
        if result.is_ok() && self.mode == WriteMode::Through {
            self.cache.insert(key, value);
        } else {
            self.cache.invalidate(&key);
        }
        result
    }
}
