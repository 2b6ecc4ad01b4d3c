//! Keys and values in the shards of a dashmap, each with its [`Segment`]. Takes locks in one order, rows before segment, and calls no code of
//! the program under them but `Hash`, `Eq` and `Clone`.

use std::hash::{BuildHasher, Hash};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use dashmap::{DashMap, SharedValue};
use foldhash::quality::FixedState;
use parking_lot::Mutex;
use synod_protocols::Timestamp;
use synod_protocols::cache::Reporting;
use synod_protocols::prng::Prng;

use super::lifespan::Lifespan;
use super::row::{RowFinder, StoredValue};
use super::segment::Segment;
use super::spinning;
use crate::actor::{CallEffect, CallRules};
use crate::cache::RemovalCause;
use crate::cache::loading::LoadLock;
use crate::cache::options::LocalCacheOptions;
use crate::cache::removal::{Removals, RemovedEntry};
use crate::cache::statistics::Stripes;
use crate::overload::LoaderLimit;

/// The content of a cache.
pub(crate) struct CacheStore<K, V> {
    pub(crate) options: LocalCacheOptions<K, V>,
    pub(crate) rows: DashMap<K, StoredValue<V>, FixedState>,
    pub(crate) parts: Box<[CachePart<K, V>]>,
    pub(crate) counters: Stripes,
    pub(crate) loaders: LoaderLimit,
    /// Whether entries have times. If not, reads and inserts do not look at the clock.
    pub(crate) is_timed: bool,
    /// Whether a task removes what has expired.
    pub(crate) is_swept: AtomicBool,
}

/// As wide as two cache lines, which processors fetch together.
#[repr(align(128))]
pub(crate) struct CachePart<K, V> {
    pub(crate) segment: Mutex<Segment<K, V>>,
}

/// Where a key belongs.
#[derive(Clone, Copy)]
pub(crate) struct KeyPosition {
    pub(crate) hash: u64,
    pub(crate) part: usize,
}

/// An entry that is to be stored, with what the program's functions say of it.
struct NewEntry<K, V> {
    key: K,
    value: V,
    weight: u32,
    tags: Vec<String>,
    /// When it expires however often it is read, before jitter.
    span: Option<Duration>,
}

impl<K: Hash + Eq + Clone, V: Clone> CacheStore<K, V> {
    pub(crate) fn new(options: LocalCacheOptions<K, V>, parts: usize, cores: usize) -> Self {
        let hasher = FixedState::with_seed(options.seed);
        let part = |number| {
            let seed = Prng::fork(options.seed, number as u64).next_u64();
            CachePart { segment: Mutex::new(Segment::new(&options, number, parts, seed)) }
        };
        // A dashmap has two shards or more; a small cache uses one of them.
        Self {
            rows: DashMap::with_hasher_and_shard_amount(hasher, parts.max(2)),
            parts: (0..parts).map(part).collect(),
            counters: Stripes::new(cores),
            loaders: LoaderLimit::default(),
            is_timed: options.expires(),
            is_swept: AtomicBool::new(false),
            options,
        }
    }

    #[inline]
    pub(crate) fn position<Q: Hash + ?Sized>(&self, key: &Q) -> KeyPosition {
        let hash = self.rows.hasher().hash_one(key);
        // The rows use the lowest and the highest bits.
        KeyPosition { hash, part: (hash >> 32) as usize & (self.parts.len() - 1) }
    }

    /// The time, if entries expire at all.
    #[inline]
    pub(crate) fn now(&self) -> Timestamp {
        if self.is_timed { self.options.time.now() } else { Timestamp::default() }
    }

    /// Stores a value. With a load lock, only if that load is still the newest of what concerns its key; gives what callers may not use it,
    /// as [`Loads::end`](crate::cache::loading::Loads::end).
    pub(crate) fn put(&self, key: K, value: V, load: Option<&Arc<LoadLock<V>>>) -> Option<usize> {
        let position = self.position(&key);
        if self.is_timed {
            self.expire(position.part);
        }
        let arrival = self.arrival(key, value);
        let mut removed = Removals { first: None, others: Vec::new() };
        let outdated = self.put_at(position, arrival, load, &mut removed);
        self.tell(removed.first);
        self.tell(removed.others);
        outdated
    }

    fn arrival(&self, key: K, value: V) -> NewEntry<K, V> {
        let options = &self.options;
        let weight = options.weigher.as_ref().map_or(1, |weigher| weigher(&key, &value).max(1));
        let tags = options.tags.as_ref().map_or_else(Vec::new, |tags| tags(&key, &value));
        let own = options.lifetime.as_ref().and_then(|lifetime| lifetime(&key, &value));
        NewEntry { weight, tags, span: own.or(options.time_to_live), key, value }
    }

    fn put_at(
        &self,
        KeyPosition { hash, part }: KeyPosition,
        NewEntry { key, value, weight, tags, span }: NewEntry<K, V>,
        load: Option<&Arc<LoadLock<V>>>,
        removed: &mut Removals<K, V>,
    ) -> Option<usize> {
        let now = self.now();
        let mut rows = spinning::write(&self.rows.shards()[part]);
        let segment = &mut *self.parts[part].segment.lock();
        match load {
            None => segment.loads.cancel(&key),
            Some(load_lock) => {
                let outdated = segment.loads.end(&key, load_lock, &tags);
                if outdated.is_some() {
                    return outdated;
                }
            }
        }
        let lifespan = self.lifespan(span, now, &mut segment.rng);
        if let Some((_, held)) = rows.get_mut(hash, |(other, _)| *other == key) {
            let (id, held) = (held.get().id, held.get_mut());
            let cause = if segment.expiry.is_expired(id, now) {
                RemovalCause::Expired
            } else {
                RemovalCause::Replaced
            };
            if segment.policy.weight_of(id) == weight {
                segment.renew(id, hash, lifespan, tags);
                held.checked_from = lifespan.checked_from();
                removed.push((key, std::mem::replace(&mut held.value, value), cause));
                let find = |id, hash| Some(rows.get(hash, |(_, held)| held.get().id == id)?.1.get());
                if let Some(held) = find(id, hash).filter(|held| held.count_hit() == Reporting::Immediate) {
                    segment.hit(held, &RowFinder(find));
                }
                return None;
            }
            segment.forget(id, hash);
            if let Some((key, held)) = rows.remove_entry(hash, |(other, _)| *other == key) {
                removed.push((key, held.into_inner().value, cause));
            }
        }
        let id = segment.admit(hash, weight);
        if part == 0 {
            self.share_setting(segment);
        }
        for victim in &segment.evicted {
            if let Some((key, held)) = rows.remove_entry(victim.hash, |(_, held)| held.get().id == victim.id)
            {
                removed.push((key, held.into_inner().value, RemovalCause::Size));
            }
        }
        segment.evicted.clear();
        let Some(id) = id else {
            removed.push((key, value, RemovalCause::Size));
            return None;
        };
        segment.note(id, hash, lifespan, tags);
        let held = StoredValue::new(value, id, lifespan.checked_from());
        let rehash = |(key, _): &(K, _)| self.rows.hasher().hash_one(key);
        // Evictions leave tombstones. A table that they have filled would double although it has room, so rebuild it.
        if rows.len() == rows.capacity() && rows.len() < rows.buckets() / 5 * 4 {
            for row in rows.drain().collect::<Vec<_>>() {
                rows.insert(rehash(&row), row, rehash);
            }
        }
        rows.insert(hash, (key, SharedValue::new(held)), rehash);
        None
    }

    #[inline]
    fn lifespan(&self, span: Option<Duration>, now: Timestamp, rng: &mut Prng) -> Lifespan {
        if self.is_timed { Lifespan::new(&self.options, span, now, rng) } else { Lifespan::ENDLESS }
    }

    /// Passes a new setting of the first part's policy to the others. Only the holder of the first segment ever locks a second one.
    fn share_setting(&self, first: &mut Segment<K, V>) {
        if let Some(setting) = first.policy.take_setting() {
            self.parts[1..].iter().for_each(|part| part.segment.lock().policy.follow(setting));
        }
    }

    /// Hands removed entries to the listener. No lock is held.
    #[inline]
    pub(crate) fn tell(&self, removed: impl IntoIterator<Item = RemovedEntry<K, V>>) {
        let Some(listener) = &self.options.listener else { return };
        for (key, value, cause) in removed {
            // A reader can evict another caller's entry, which the listener may have to save.
            let _unrestricted = CallRules::of_reader().map(|_| CallEffect::Write.enter());
            listener(key, value, cause);
        }
    }
}
