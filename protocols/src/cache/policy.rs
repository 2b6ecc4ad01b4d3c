//! The interface of an eviction policy. A policy decides by hashes and weights. Keys and values belong to the cache.

use super::{EntryId, Evicted};

/// Decides which entries a bounded cache keeps. Every call takes constant time on average.
///
/// The sum of the weights never exceeds the capacity. An entry whose weight changes is removed and inserted again.
pub trait Policy: Send {
    /// Counts a read of an entry.
    fn hit(&mut self, id: EntryId);

    /// Counts a read for a cache that can count further reads of the entry itself, which needs no lock. Returns whether it should.
    ///
    /// A cache calls either this or [`hit`](Self::hit), never both.
    fn hit_or_defer(&mut self, id: EntryId, _deferred: &dyn DeferredHits) -> Reporting {
        self.hit(id);
        Reporting::Immediate
    }

    /// Takes a new entry with the hash of its key, and evicts others until there is room. Appends those to `evicted`; their numbers
    /// may be in use again, so the cache removes them before it stores the new entry.
    ///
    /// `None` when the entry itself is not admitted: it is heavier than the whole cache, or other entries are worth more.
    fn insert(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId>;

    /// Like [`insert`](Self::insert), for an entry that a client wrote and has not read yet. A policy that admits by frequency admits it,
    /// unless its key keeps returning.
    fn insert_written(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        self.insert(hash, weight, evicted)
    }

    /// Forgets an entry that the cache removes for a reason of its own.
    fn remove(&mut self, id: EntryId);

    /// The sum of the weights of all entries.
    fn weight(&self) -> u64;

    /// The weight of an entry.
    fn weight_of(&self, id: EntryId) -> u32;

    /// The setting that an adaptive policy has changed to since the last call.
    fn take_setting(&mut self) -> Option<Setting> {
        None
    }

    /// Adopts the setting that an adaptive policy found on similar traffic.
    fn follow(&mut self, _setting: Setting) {}
}

/// How a cache reports the next reads of an entry to its policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reporting {
    /// With a call for each read.
    Immediate,
    /// The cache counts them until the policy asks [`DeferredHits`].
    Deferred,
}

/// The reads that a cache has counted and not reported.
pub trait DeferredHits {
    /// Returns the count of an entry and resets it. The cache reports the next reads as `then` says, and immediately if the count was 0.
    fn take(&self, id: EntryId, hash: u64, then: Reporting) -> u8;
}

/// For a cache that reports every read.
pub(super) struct NoneDeferred;

impl DeferredHits for NoneDeferred {
    fn take(&self, _: EntryId, _: u64, _: Reporting) -> u8 {
        0
    }
}

/// The parameters of W-TinyLFU.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Setting {
    /// The window's share of the capacity, in percent.
    pub(super) window: u8,
    /// Whether a victim that was read more often than the newcomer moves to the end of its queue. Otherwise it faces the next one too,
    /// which is better for loops and worse when popularity shifts.
    pub(super) renews: bool,
}

impl Setting {
    /// What the paper recommends.
    pub(super) const FIRST: Self = Self { window: 1, renews: false };
}
