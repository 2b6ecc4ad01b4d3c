//! Entries in a hash table, bounded in bytes by an eviction policy.
//!
//! Unlike the local cache it has no locks of its own, reports evictions within the call, and gives each key a position for scans.

use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher;

use bytes::Bytes;
use foldhash::quality::FixedState;
use synod_protocols::Timestamp;
use synod_protocols::cache::{EntryId, Evicted, Eviction, Policy};
use synod_protocols::coherence::{Item, ItemStore};

use crate::caches::key::StoredKey;

/// What an entry is charged beside its key and value.
const OVERHEAD_BYTES: usize = 256;
/// Maximum number of entries that one call expires, and of positions that one page of a scan visits.
const STEPS_MAX: usize = 16_384;
/// The number of recent misses that the table remembers.
const MISSES: usize = 2_048;

pub(super) struct ItemTable {
    entries: HashMap<StoredKey, TableEntry, FixedState>,
    /// By position.
    keys: Vec<Option<StoredKey>>,
    free: Vec<u32>,
    /// By the policy's number.
    positions: Vec<u32>,
    expiries: BTreeSet<(Timestamp, u32)>,
    policy: Box<dyn Policy>,
    evicted: Vec<Evicted>,
    /// Hashes of keys that readers missed. A value for one of them was loaded, and the policy may reject it.
    misses: Box<[u64; MISSES]>,
    pub(super) evictions: u64,
}

struct TableEntry {
    item: Item,
    id: EntryId,
    position: u32,
}

impl ItemTable {
    pub(super) fn new(eviction: Eviction, capacity_bytes: u64, seed: u64) -> Self {
        Self {
            entries: HashMap::with_hasher(FixedState::with_seed(seed)),
            keys: Vec::new(),
            free: Vec::new(),
            positions: Vec::new(),
            expiries: BTreeSet::new(),
            policy: eviction.policy(capacity_bytes.max(1)),
            evicted: Vec::new(),
            misses: Box::new([0; MISSES]),
            evictions: 0,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.policy.weight()
    }

    /// Brings an entry into the processor's cache. It does not count as a use.
    #[inline]
    pub(super) fn prefetch(&self, key: &[u8]) {
        std::hint::black_box(self.entries.get(key).and_then(|entry| entry.item.value.first().copied()));
    }

    /// Stores an absent key at the position that was freed last.
    fn admit(&mut self, key: &[u8], item: Item, mut gone: impl FnMut(&[u8], Item)) {
        let position = self.free.pop().unwrap_or_else(|| {
            self.keys.push(None);
            self.keys.len() as u32 - 1
        });
        let hash = self.entries.hasher().hash_one(key);
        let id = if self.take_miss(hash) {
            self.policy.insert(hash, weight(key, &item), &mut self.evicted)
        } else {
            self.policy.insert_written(hash, weight(key, &item), &mut self.evicted)
        };
        while let Some(Evicted { id, .. }) = self.evicted.pop() {
            let (key, entry) = self.vacate(self.positions[id.0 as usize]);
            self.evictions += 1;
            gone(&key, entry.item);
        }
        let Some(id) = id else { return self.free.push(position) };
        self.positions.resize(self.positions.len().max(id.0 as usize + 1), 0);
        self.positions[id.0 as usize] = position;
        if item.expires != Timestamp::NEVER {
            self.expiries.insert((item.expires, position));
        }
        let key: StoredKey = key.into();
        self.keys[position as usize] = Some(key.clone());
        self.entries.insert(key, TableEntry { item, id, position });
    }

    /// Whether a reader missed the key lately. Forgets that.
    fn take_miss(&mut self, hash: u64) -> bool {
        let miss = &mut self.misses[hash as usize % MISSES];
        *miss == hash && std::mem::take(miss) == hash
    }

    fn discard(&mut self, position: u32) -> (StoredKey, Item) {
        let (key, entry) = self.vacate(position);
        self.policy.remove(entry.id);
        (key, entry.item)
    }

    /// Removes an entry from everything but the policy.
    fn vacate(&mut self, position: u32) -> (StoredKey, TableEntry) {
        let key = self.keys[position as usize].take().expect("the position is in use");
        let entry = self.entries.remove(&*key).expect("each position has an entry");
        self.expiries.remove(&(entry.item.expires, position));
        self.free.push(position);
        (key, entry)
    }
}

impl ItemStore for ItemTable {
    fn find(&mut self, key: &[u8]) -> Option<&mut Item> {
        let hasher = self.entries.hasher().clone();
        let Some(entry) = self.entries.get_mut(key) else {
            let hash = hasher.hash_one(key);
            self.misses[hash as usize % MISSES] = hash;
            return None;
        };
        self.policy.hit(entry.id);
        Some(&mut entry.item)
    }

    fn find_for_write(&mut self, key: &[u8]) -> Option<&mut Item> {
        self.take_miss(self.entries.hasher().hash_one(key));
        self.entries.get_mut(key).map(|entry| &mut entry.item)
    }

    fn insert(&mut self, key: &[u8], item: Item, mut gone: impl FnMut(&[u8], Item)) {
        if let Some(entry) = self.entries.get_mut(key) {
            let position = entry.position;
            if weight(key, &entry.item) == weight(key, &item) {
                self.policy.hit(entry.id);
                self.expiries.remove(&(entry.item.expires, position));
                if item.expires != Timestamp::NEVER {
                    self.expiries.insert((item.expires, position));
                }
                return gone(key, std::mem::replace(&mut entry.item, item));
            }
            gone(key, self.discard(position).1);
        }
        self.admit(key, item, gone);
    }

    fn remove(&mut self, key: &[u8]) -> Option<Item> {
        Some(self.discard(self.entries.get(key)?.position).1)
    }

    fn expire(&mut self, now: Timestamp, mut gone: impl FnMut(&[u8], Item)) {
        for _ in 0..STEPS_MAX {
            let Some(&(_, position)) = self.expiries.first().filter(|(at, _)| *at <= now) else { return };
            let (key, item) = self.discard(position);
            gone(&key, item);
        }
    }

    fn retain(&mut self, mut keep: impl FnMut(&[u8]) -> bool) {
        for position in (0..self.keys.len()).rev() {
            if self.keys[position].as_ref().is_some_and(|key| !keep(key)) {
                self.discard(position as u32);
            }
        }
        if self.entries.is_empty() {
            self.entries.shrink_to_fit();
            (self.keys, self.free) = (Vec::new(), Vec::new());
        }
    }

    fn count(&self) -> usize {
        self.entries.len()
    }

    fn count_expiring(&self) -> Option<usize> {
        Some(self.expiries.len())
    }

    fn scan(&self, now: Timestamp, from: u32, limit: usize) -> (Vec<Bytes>, Option<u32>) {
        let mut keys = Vec::new();
        for (steps, key) in self.keys.iter().skip(from as usize).enumerate() {
            if keys.len() == limit || steps == STEPS_MAX {
                return (keys, Some(from + steps as u32));
            }
            let live = key.as_deref().filter(|key| now < self.entries[*key].item.expires);
            keys.extend(live.map(Bytes::copy_from_slice));
        }
        (keys, None)
    }
}

/// Rounded, so that most values that change keep their rank in the policy.
fn weight(key: &[u8], item: &Item) -> u32 {
    (key.len() + item.value.len() + OVERHEAD_BYTES).next_multiple_of(16) as u32
}
