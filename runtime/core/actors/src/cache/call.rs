//! A caller's part in the load of a key: from the moment it is registered until the caller has its answer or goes away.

use std::borrow::Borrow;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use synod_protocols::Timestamp;

use super::LoadError;
use super::loading::LoadLock;
use super::statistics::count;
use super::table::lifespan::Freshness;
use super::table::spinning;
use super::table::store::{CacheStore, KeyPosition};
use crate::wait_graph::Waiter;

/// What a caller finds that asks for a key.
pub(crate) enum CacheLookup<K: Hash + Eq, V> {
    /// The value, which has come meanwhile.
    Found(V),
    /// A load, which this caller may have to do.
    Load(LoadCall<K, V>),
}

/// A caller that loads or waits.
pub(crate) struct LoadCall<K: Hash + Eq, V> {
    store: Arc<CacheStore<K, V>>,
    position: KeyPosition,
    key: K,
    pub(crate) load_lock: Arc<LoadLock<V>>,
    pub(crate) waiter: Arc<Waiter>,
    /// How many tags were invalidated between the beginning of the load and this call.
    pub(crate) gone_tags: usize,
}

impl<K: Hash + Eq, V> Drop for LoadCall<K, V> {
    fn drop(&mut self) {
        self.store.parts[self.position.part].segment.lock().loads.leave(&self.key, &self.load_lock);
    }
}

impl<K: Hash + Eq + Clone, V: Clone> CacheStore<K, V> {
    /// Takes part in the load of a key that is absent.
    pub(crate) fn join<Q>(self: &Arc<Self>, key: &Q) -> CacheLookup<K, V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
    {
        let (position, now) = (self.position(key), self.options.time.now());
        let rows = spinning::read(&self.rows.shards()[position.part]);
        let held = rows.get(position.hash, |(other, _)| other.borrow() == key).map(|(_, held)| held.get());
        let mut segment = self.parts[position.part].segment.lock();
        if let Some(held) = held.filter(|held| !segment.expiry.is_expired(held.id, now)) {
            return CacheLookup::Found(held.value.clone());
        }
        let key = key.to_owned();
        let (load_lock, waiter, gone_tags) = segment.loads.join(key.clone(), now);
        CacheLookup::Load(LoadCall { store: self.clone(), position, key, load_lock, waiter, gone_tags })
    }

    /// Registers the load of an entry that is due for a refresh. `None` if the key has a load already.
    pub(crate) fn join_refresh<Q: Hash + Eq + ?Sized>(self: &Arc<Self>, key: &Q) -> Option<LoadCall<K, V>>
    where
        K: Borrow<Q>,
    {
        let (position, now) = (self.position(key), self.now());
        let rows = spinning::read(&self.rows.shards()[position.part]);
        let (key, held) = rows.get(position.hash, |(other, _)| other.borrow() == key)?;
        let mut segment = self.parts[position.part].segment.lock();
        let freshness = segment.expiry.lifespan(held.get().id).freshness(now, self.options.grace())?;
        if freshness == Freshness::Fresh || segment.loads.is_open(key, now) {
            return None;
        }
        let (load_lock, waiter, gone_tags) = segment.loads.join(key.clone(), now);
        Some(LoadCall { store: self.clone(), position, key: key.clone(), load_lock, waiter, gone_tags })
    }
}

impl<K: Hash + Eq + Clone, V: Clone> LoadCall<K, V> {
    /// Ends the load that began at this time. Gives up to how many invalidated tags other callers may have missed and still use the result.
    pub(crate) fn finish(&self, result: &Result<V, LoadError>, begun: Timestamp) -> usize {
        let (store, now) = (&self.store, self.store.options.time.now());
        let counters = store.counters.local();
        let nanos = u64::try_from(now.since(begun).as_nanos()).unwrap_or(u64::MAX);
        counters.load_nanos.fetch_add(nanos, Ordering::Relaxed);
        match result {
            Ok(value) => {
                count(&counters.loads);
                store.put(self.key.clone(), value.clone(), Some(&self.load_lock)).unwrap_or(usize::MAX)
            }
            Err(_) => {
                count(&counters.failed_loads);
                let until = now.after(store.options.error_time);
                store.parts[self.position.part].segment.lock().loads.fail(
                    &self.key,
                    &self.load_lock,
                    until,
                    now,
                );
                usize::MAX
            }
        }
    }
}
