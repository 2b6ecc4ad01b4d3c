//! A caller's part in the load of a key: from the moment it is registered until the caller has its answer or goes away.

use std::borrow::Borrow;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use synod_protocols::Timestamp;

use super::LoadError;
use super::lifespan::Freshness;
use super::loading::Seat;
use super::statistics::count;
use super::store::{Spot, Store};

/// What a caller finds that asks for a key.
pub(super) enum Turn<K: Hash + Eq, V> {
    /// The value, which has come meanwhile.
    Found(V),
    /// A load, which this caller may have to do.
    Load(Call<K, V>),
}

/// A caller that loads or waits.
pub(super) struct Call<K: Hash + Eq, V> {
    store: Arc<Store<K, V>>,
    spot: Spot,
    key: K,
    pub(super) seat: Arc<Seat<V>>,
    /// How many tags were invalidated between the beginning of the load and this call.
    pub(super) gone_tags: usize,
}

impl<K: Hash + Eq, V> Drop for Call<K, V> {
    fn drop(&mut self) {
        self.store.parts[self.spot.part].segment.lock().loads.leave(&self.key, &self.seat);
    }
}

impl<K: Hash + Eq + Clone, V: Clone> Store<K, V> {
    /// Takes part in the load of a key that is absent.
    pub(super) fn join<Q>(self: &Arc<Self>, key: &Q) -> Turn<K, V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
    {
        let (spot, now) = (self.spot(key), self.options.time.now());
        let rows = self.rows.shards()[spot.part].read();
        let held = rows.get(spot.hash, |(other, _)| other.borrow() == key).map(|(_, held)| held.get());
        let mut segment = self.parts[spot.part].segment.lock();
        if let Some(held) = held.filter(|held| !segment.expiry.is_expired(held.id, now)) {
            return Turn::Found(held.value.clone());
        }
        let key = key.to_owned();
        let (seat, gone_tags) = segment.loads.join(key.clone(), now);
        Turn::Load(Call { store: self.clone(), spot, key, seat, gone_tags })
    }

    /// Registers the load of an entry that is due for a refresh. `None` if the key has a load already.
    pub(super) fn join_refresh<Q: Hash + Eq + ?Sized>(self: &Arc<Self>, key: &Q) -> Option<Call<K, V>>
    where
        K: Borrow<Q>,
    {
        let (spot, now) = (self.spot(key), self.now());
        let rows = self.rows.shards()[spot.part].read();
        let (key, held) = rows.get(spot.hash, |(other, _)| other.borrow() == key)?;
        let mut segment = self.parts[spot.part].segment.lock();
        let freshness = segment.expiry.lifespan(held.get().id).freshness(now, self.options.grace())?;
        if freshness == Freshness::Fresh || segment.loads.is_open(key, now) {
            return None;
        }
        let (seat, gone_tags) = segment.loads.join(key.clone(), now);
        Some(Call { store: self.clone(), spot, key: key.clone(), seat, gone_tags })
    }
}

impl<K: Hash + Eq + Clone, V: Clone> Call<K, V> {
    /// Ends the load that began at this time. Gives up to how many invalidated tags other callers may have missed and still use the result.
    pub(super) fn finish(&self, result: &Result<V, LoadError>, begun: Timestamp) -> usize {
        let (store, now) = (&self.store, self.store.options.time.now());
        let counters = store.counters.local();
        let nanos = u64::try_from(now.since(begun).as_nanos()).unwrap_or(u64::MAX);
        counters.load_nanos.fetch_add(nanos, Ordering::Relaxed);
        match result {
            Ok(value) => {
                count(&counters.loads);
                store.put(self.key.clone(), value.clone(), Some(&self.seat)).unwrap_or(usize::MAX)
            }
            Err(_) => {
                count(&counters.failed_loads);
                let until = now.after(store.options.error_time);
                store.parts[self.spot.part].segment.lock().loads.fail(&self.key, &self.seat, until, now);
                usize::MAX
            }
        }
    }
}
