//! Removes entries that are invalidated, one by one or together, or that have expired.

use std::borrow::Borrow;
use std::hash::Hash;

use super::segment::Segment;
use super::spinning;
use super::store::{CacheStore, KeyPosition};
use crate::cache::RemovalCause;

/// Maximum number of deadlines that are looked at under one lock.
const EXPIRED_MAX: usize = 64;

impl<K: Hash + Eq + Clone, V: Clone> CacheStore<K, V> {
    /// Removes an entry, and keeps the load of its key that is under way from storing its value.
    pub(crate) fn remove<Q: Hash + Eq + ?Sized>(&self, key: &Q)
    where
        K: Borrow<Q>,
    {
        let KeyPosition { hash, part } = self.position(key);
        let row = {
            let mut rows = spinning::write(&self.rows.shards()[part]);
            let mut segment = self.parts[part].segment.lock();
            segment.loads.cancel(key);
            let row = rows.remove_entry(hash, |(other, _)| other.borrow() == key);
            row.inspect(|(_, held)| segment.forget(held.get().id, hash))
        };
        let removed = row.map(|(key, held)| (key, held.into_inner().value, RemovalCause::Invalidated));
        self.tell(removed);
    }

    /// Removes all entries. Only a swap happens under the lock of a part.
    pub(crate) fn clear(&self) {
        for (number, (part, shard)) in self.parts.iter().zip(self.rows.shards()).enumerate() {
            let (mut rows, mut segment) = (shard.write(), part.segment.lock());
            let seed = segment.rng.next_u64();
            let mut fresh = Segment::new(&self.options, number, self.parts.len(), seed);
            fresh.evictions = segment.evictions;
            if let (Some(new), Some(old)) = (&mut fresh.shadow, &segment.shadow) {
                new.hits = old.hits;
            }
            let old = (std::mem::take(&mut *rows), std::mem::replace(&mut *segment, fresh));
            drop((segment, rows));
            let removed = old
                .0
                .into_iter()
                .map(|(key, held)| (key, held.into_inner().value, RemovalCause::Invalidated));
            self.tell(removed);
        }
    }

    /// Removes the entries with a tag.
    pub(crate) fn remove_tagged(&self, tag: &str) {
        for (part, shard) in self.parts.iter().zip(self.rows.shards()) {
            let mut removed = Vec::new();
            {
                let (mut rows, mut segment) = (shard.write(), part.segment.lock());
                segment.loads.cancel_tag(tag);
                for (id, hash) in segment.tags.of(tag) {
                    segment.forget(id, hash);
                    let row = rows.remove_entry(hash, |(_, held)| held.get().id == id);
                    // A refresh began from this version, whatever tags its value will have.
                    row.iter().for_each(|(key, _)| segment.loads.cancel(key));
                    removed.extend(
                        row.map(|(key, held)| (key, held.into_inner().value, RemovalCause::Invalidated)),
                    );
                }
            }
            self.tell(removed);
        }
    }

    /// Removes the entries whose keys begin with these bytes.
    pub(crate) fn remove_prefixed(&self, prefix: &[u8])
    where
        K: AsRef<[u8]>,
    {
        // Loads first: one that ends later stores nothing, one that has ended is among the rows.
        for part in &self.parts {
            part.segment.lock().loads.cancel_where(|key| key.as_ref().starts_with(prefix));
        }
        let rows = self.rows.iter().filter(|row| row.key().as_ref().starts_with(prefix));
        let keys: Vec<K> = rows.map(|row| row.key().clone()).collect();
        keys.iter().for_each(|key| self.remove::<K>(key));
    }

    /// Removes entries of a part that have expired, a limited number. Gives whether there may be more.
    pub(crate) fn expire(&self, part: usize) -> bool {
        let now = self.now();
        let mut removed = Vec::new();
        let mut is_done = false;
        {
            let mut rows = spinning::write(&self.rows.shards()[part]);
            let mut segment = self.parts[part].segment.lock();
            for _ in 0..EXPIRED_MAX {
                let Some((id, hash, lifespan)) = segment.expiry.pop(now) else {
                    is_done = true;
                    break;
                };
                if lifespan.end(self.options.grace()) > now {
                    segment.expiry.insert(id, hash, lifespan);
                    continue;
                }
                segment.forget(id, hash);
                let row = rows.remove_entry(hash, |(_, held)| held.get().id == id);
                removed.extend(row.map(|(key, held)| (key, held.into_inner().value, RemovalCause::Expired)));
            }
        }
        self.tell(removed);
        !is_done
    }

    /// Forgets the errors of loads whose time is over.
    pub(crate) fn forget_errors(&self) {
        let now = self.now();
        self.parts.iter().for_each(|part| part.segment.lock().loads.forget_errors(now));
    }

    /// Whether nothing is left that can expire.
    pub(crate) fn is_lasting(&self) -> bool {
        self.parts.iter().all(|part| {
            let segment = part.segment.lock();
            segment.expiry.is_empty() && !segment.loads.has_errors()
        })
    }
}
