//! The cache as a program sees it.

use std::borrow::Borrow;
use std::error::Error;
use std::fmt;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use super::call::CacheLookup;
use super::loading::LoadOutcome;
use super::table::lifespan::Freshness;
use super::table::store::CacheStore;
use super::{CacheStatistics, LoadError, refresh, sweeper};
use crate::actor::CallRules;
use crate::overload::RequestMark;

/// A bounded cache in the memory of this process, for any number of threads. Clones share the entries.
///
/// A read clones the value: put large ones into an [`Arc`].
pub struct Cache<K, V> {
    store: Arc<CacheStore<K, V>>,
}

impl<K, V> Clone for Cache<K, V> {
    fn clone(&self) -> Self {
        Self { store: self.store.clone() }
    }
}

impl<K, V> fmt::Debug for Cache<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").finish_non_exhaustive()
    }
}

impl<K, V> Cache<K, V> {
    pub(crate) fn of(store: CacheStore<K, V>) -> Self {
        Self { store: Arc::new(store) }
    }
}

impl<K, V> Cache<K, V>
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    /// The value of a key, unless it is absent or has expired.
    pub fn get<Q>(&self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        self.store.get(key, Duration::ZERO).map(|(value, _)| value)
    }

    /// The value of a key, loaded if it is absent. However many callers ask for a key at a time, one of them loads and the others wait.
    ///
    /// If that caller is cancelled or its loader panics, the next one loads. Loaders of other keys run at the same time. A value that was
    /// inserted or invalidated while it was loaded is given to those who asked before, and not stored. A loader that reads its own key,
    /// also through other loaders, gets an error. If it does so in another task and waits for that task, both wait for ever.
    ///
    /// # Errors
    /// The error of the loader, for all that waited for it, unless a [stale value](super::CacheBuilder::stale_if_error) stands in.
    pub async fn get_with<Q, E>(
        &self,
        key: &Q,
        loader: impl Future<Output = Result<V, E>>,
    ) -> Result<V, LoadError>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
        E: Into<Box<dyn Error + Send + Sync>>,
    {
        if let Some(value) = self.get(key) {
            return Ok(value);
        }
        self.load(key, loader).await.or_else(|error| self.store.fallback(key).ok_or(error))
    }

    /// Like [`get_with`](Self::get_with), but returns an ageing value at once and loads the next one in a task.
    ///
    /// That happens from [`refresh_after`](super::CacheBuilder::refresh_after) on, and during
    /// [`stale_while_revalidate`](super::CacheBuilder::stale_while_revalidate). A key has one refresh at a time. Its value is discarded if
    /// the key was inserted or invalidated meanwhile. A failed refresh leaves the entry as it is.
    ///
    /// # Errors
    /// As for `get_with`.
    ///
    /// # Panics
    /// When a refresh is due outside a tokio runtime.
    pub async fn get_or_refresh<Q, F, E>(&self, key: &Q, loader: impl FnOnce() -> F) -> Result<V, LoadError>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
        F: Future<Output = Result<V, E>> + Send + 'static,
        E: Into<Box<dyn Error + Send + Sync>>,
    {
        if let Some((value, freshness)) = self.store.get(key, self.store.options.stale_while_revalidate) {
            if freshness != Freshness::Fresh {
                refresh::start(&self.store, key, loader);
            }
            return Ok(value);
        }
        let loaded = self.load(key, async { loader().await }).await;
        loaded.or_else(|error| self.store.fallback(key).ok_or(error))
    }

    /// Runs the loader, or waits for the one that runs.
    async fn load<Q, E>(&self, key: &Q, loader: impl Future<Output = Result<V, E>>) -> Result<V, LoadError>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
        E: Into<Box<dyn Error + Send + Sync>>,
    {
        loop {
            let call = match self.store.join(key) {
                CacheLookup::Found(value) => return Ok(value),
                CacheLookup::Load(call) => call,
            };
            let _wait = call.waiter.join_load(std::any::type_name::<V>()).map_err(LoadError::new)?;
            let mut load_lock = call.load_lock.lock().await;
            match &*load_lock {
                Some(outcome) if call.gone_tags <= outcome.fresh_until => return outcome.result.clone(),
                // What was loaded is older than the invalidation that this call came after.
                Some(_) => continue,
                None => {}
            }
            // A refusal concerns only this caller, so the next one finds no outcome.
            let _slot =
                self.store.loaders.enter().await.ok_or_else(|| LoadError::new("too many loaders wait"))?;
            let begun = self.store.options.time.now();
            let loader = call.waiter.clone().around(loader);
            let result = loader.await.map_err(LoadError::new);
            if CallRules::has_refused_reader() || (result.is_err() && RequestMark::is_current_refused()) {
                return result;
            }
            *load_lock =
                Some(LoadOutcome { fresh_until: call.finish(&result, begun), result: result.clone() });
            sweeper::start(&self.store);
            return result;
        }
    }

    /// Stores a value. A full cache may evict others for it, or not admit it.
    pub fn insert(&self, key: K, value: V) {
        self.store.put(key, value, None);
        sweeper::start(&self.store);
    }

    /// Removes an entry. A load of its key that is under way stores nothing.
    pub fn invalidate<Q>(&self, key: &Q)
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        self.store.remove(key);
    }

    /// Removes all entries whose keys begin with a prefix. Looks at every key.
    pub fn invalidate_prefix(&self, prefix: impl AsRef<[u8]>)
    where
        K: AsRef<[u8]>,
    {
        self.store.remove_prefixed(prefix.as_ref());
    }

    /// Removes all entries with a [tag](super::CacheBuilder::tags).
    pub fn invalidate_tag(&self, tag: &str) {
        self.store.remove_tagged(tag);
    }

    /// Removes all entries.
    pub fn invalidate_all(&self) {
        self.store.clear();
    }

    /// Removes what has expired. A program without a tokio runtime may call this from time to time; in a runtime, a task does it.
    pub fn remove_expired(&self) {
        self.store.forget_errors();
        for part in 0..self.store.parts.len() {
            while self.store.expire(part) {}
        }
    }

    /// The number of entries, with those that have expired and not left yet.
    #[must_use]
    pub fn len(&self) -> usize {
        self.store.rows.len()
    }

    /// Whether there are no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The sum of the weights of all entries.
    #[must_use]
    pub fn weight(&self) -> u64 {
        self.store.parts.iter().map(|part| part.segment.lock().policy.weight()).sum()
    }

    /// What the cache has done since it was made.
    #[must_use]
    pub fn statistics(&self) -> CacheStatistics {
        let mut sum = self.store.counters.sum();
        for part in &self.store.parts {
            let segment = part.segment.lock();
            sum.evictions += segment.evictions;
            sum.shadow_hits += segment.shadow.as_ref().map_or(0, |shadow| shadow.hits);
        }
        sum
    }
}
