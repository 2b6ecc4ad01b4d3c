//! Reads of a store. A read of a fresh, popular entry takes only the shared lock of its rows.

use std::borrow::Borrow;
use std::hash::Hash;
use std::time::Duration;

use synod_protocols::Timestamp;
use synod_protocols::cache::{EntryId, Reporting};

use super::lifespan::Freshness;
use super::row::RowFinder;
use super::spinning;
use super::store::{CacheStore, KeyPosition};
use crate::cache::statistics::count;

impl<K: Hash + Eq + Clone, V: Clone> CacheStore<K, V> {
    /// The value of a key, up to `grace` after its expiry. Counts the read.
    #[inline]
    pub(crate) fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q, grace: Duration) -> Option<(V, Freshness)>
    where
        K: Borrow<Q>,
    {
        let position = self.position(key);
        let found = self.read(position, key, grace);
        let counters = self.counters.local();
        count(if found.is_some() { &counters.hits } else { &counters.misses });
        if found.is_none() && self.options.shadow.is_some() {
            self.parts[position.part]
                .segment
                .lock()
                .shadow
                .iter_mut()
                .for_each(|shadow| shadow.read(position.hash));
        }
        found
    }

    /// The value that may stand in for a failed load. The read was already counted as a miss.
    pub(crate) fn fallback<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let grace = Some(self.options.stale_if_error).filter(|grace| !grace.is_zero())?;
        let KeyPosition { hash, part } = self.position(key);
        let rows = self.rows.shards()[part].read();
        let held = rows.get(hash, |(other, _)| other.borrow() == key)?.1.get();
        self.check(part, held.id, self.now(), grace).map(|_| held.value.clone())
    }

    #[inline]
    fn read<Q: Eq + ?Sized>(
        &self,
        KeyPosition { hash, part }: KeyPosition,
        key: &Q,
        grace: Duration,
    ) -> Option<(V, Freshness)>
    where
        K: Borrow<Q>,
    {
        let now = self.now();
        let rows = spinning::read(&self.rows.shards()[part]);
        let held = rows.get(hash, |(other, _)| other.borrow() == key)?.1.get();
        let freshness =
            if now < held.checked_from { Freshness::Fresh } else { self.check(part, held.id, now, grace)? };
        // A read that meets another one may go uncounted: the policy needs a sample, the shadow all.
        if held.count_hit() == Reporting::Immediate
            && let Some(mut segment) = self.parts[part].segment.try_lock()
        {
            let find = |id, hash| Some(rows.get(hash, |(_, held)| held.get().id == id)?.1.get());
            segment.hit(held, &RowFinder(find));
        }
        if self.options.shadow.is_some() {
            self.parts[part].segment.lock().hit_shadow(held.id, hash);
        }
        Some((held.value.clone(), freshness))
    }

    /// Checks the times of an entry that is being read, and restarts its idle time.
    fn check(&self, part: usize, id: EntryId, now: Timestamp, grace: Duration) -> Option<Freshness> {
        let mut segment = self.parts[part].segment.lock();
        let freshness = segment.expiry.lifespan(id).freshness(now, grace)?;
        if let Some(idle) = self.options.time_to_idle {
            segment.expiry.postpone_idle(id, now.after(idle));
        }
        if freshness == Freshness::Stale {
            count(&self.counters.local().stale_reads);
        }
        Some(freshness)
    }
}
