//! W-TinyLFU: new entries pass a window in LRU order. At its end, an entry stays only if it was read more often than the next victim of
//! the main region (Einziger, Friedman and Manes, *TinyLFU: a highly efficient cache admission policy*, ACM ToS 2017, §4).
//!
//! A cache may defer the reads of protected entries. That region then works like CLOCK: an entry that was read gets a second chance.

use super::nodes::{Chain, Nodes};
use super::policy::NoneDeferred;
use super::sketch::Sketch;
use super::{DeferredHits, EntryId, Evicted, Policy, Reporting, Setting};

const WINDOW: u8 = 0;
const PROBATION: u8 = 1;
const PROTECTED: u8 = 2;

/// Maximum number of entries that one call moves between regions after a new setting.
const MOVES_MAX: usize = 4;
/// Maximum number of second chances that one demotion gives.
const CHANCES_MAX: usize = 8;

/// A written key that was counted less often is new: the errors of the sketch alone reach this count.
const COUNT_OF_RETURNING: u8 = 4;
/// The mark of an entry that enters the main region whatever its frequency.
const ADMITTED: u8 = 1;

/// Why an entry enters the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InsertCause {
    /// A read has missed it.
    Loaded,
    /// A client wrote it.
    Written,
}

/// A window, and a main region whose entries are protected after a read.
// In this order, the fields that every insert writes share a cache line: the sketch's count and the window.
#[derive(Clone, Debug)]
#[repr(C, align(64))]
pub(super) struct TinyLfu {
    sketch: Sketch,
    chains: [Chain; 3],
    nodes: Nodes,
    capacity: u64,
    window_max: u64,
    protected_max: u64,
    renews: bool,
}

impl TinyLfu {
    pub(super) fn new(capacity: u64, setting: Setting) -> Self {
        let mut new = Self {
            capacity,
            window_max: 0,
            protected_max: 0,
            renews: false,
            nodes: Nodes::new(capacity),
            chains: [Chain::default(); 3],
            sketch: Sketch::new(),
        };
        new.set(setting);
        new
    }

    /// Changes the setting. Entries move to their new regions in the calls that follow, a few each.
    pub(super) fn set(&mut self, setting: Setting) {
        let window = u128::from(self.capacity) * u128::from(setting.window) / 100;
        self.window_max = u64::try_from(window).unwrap_or(u64::MAX).max(1).min(self.capacity);
        // Four fifths of the main region, as in the paper.
        self.protected_max =
            (self.capacity - self.window_max) / 5 * 4 + (self.capacity - self.window_max) % 5 * 4 / 5;
        self.renews = setting.renews;
    }

    /// The number of entries.
    pub(super) fn len(&self) -> usize {
        self.chains.iter().map(|chain| chain.len).sum()
    }

    /// The hash that an entry was inserted with.
    pub(super) fn hash(&self, id: EntryId) -> u64 {
        self.nodes.get(id).hash
    }

    /// See [`Policy::insert`] and [`Policy::insert_written`].
    pub(super) fn add(
        &mut self,
        hash: u64,
        weight: u32,
        arrival: InsertCause,
        evicted: &mut Vec<Evicted>,
    ) -> Option<EntryId> {
        if u64::from(weight) > self.capacity {
            return None;
        }
        self.sketch.grow(self.len() + 1);
        let is_new = arrival == InsertCause::Written && self.sketch.frequency(hash) < COUNT_OF_RETURNING;
        self.sketch.count(hash, 1);
        let uses = if is_new { ADMITTED } else { 0 };
        if let Some(id) = self.reject_candidate(weight) {
            let node = self.nodes.get_mut(id);
            evicted.push(Evicted { id, hash: node.hash });
            (node.hash, node.uses) = (hash, uses);
            self.nodes.renew(&mut self.chains[usize::from(WINDOW)], id);
            return Some(id);
        }
        let id = self.nodes.add(&mut self.chains[usize::from(WINDOW)], hash, weight, WINDOW);
        self.nodes.get_mut(id).uses = uses;
        let known = evicted.len();
        self.make_room(evicted);
        // Nothing was inserted meanwhile, so the number can only be that of the new entry.
        let own = evicted[known..].iter().position(|victim| victim.id == id);
        own.map(|own| evicted.remove(known + own)).is_none().then_some(id)
    }

    /// Returns the oldest entry of the window if it loses against the victim and frees exactly the room for a new entry.
    /// This is the usual case of [`make_room`](Self::make_room). The new entry then takes over that node, which changes no link.
    #[inline]
    fn reject_candidate(&mut self, weight: u32) -> Option<EntryId> {
        let window_room = self.window_max.checked_sub(self.chains[usize::from(WINDOW)].weight)?;
        if window_room.max(self.capacity - self.weight()) >= u64::from(weight) {
            return None;
        }
        let candidate = self.oldest(WINDOW).filter(|id| self.weight_of(*id) == weight)?;
        let victim = self.victim()?;
        (!self.evicts(self.frequency_of(candidate), victim)).then_some(candidate)
    }

    fn oldest(&self, place: u8) -> Option<EntryId> {
        self.chains[usize::from(place)].oldest()
    }

    fn move_to(&mut self, id: EntryId, place: u8) {
        let node = self.nodes.get_mut(id);
        let from = std::mem::replace(&mut node.place, place);
        self.nodes.unlink(&mut self.chains[usize::from(from)], id);
        self.nodes.append(&mut self.chains[usize::from(place)], id);
    }

    fn drop_entry(&mut self, id: EntryId) -> Evicted {
        let place = usize::from(self.nodes.get(id).place);
        self.nodes.drop_from(&mut self.chains[place], id)
    }

    /// Moves what was not read for longest back to probation, where victims come from.
    fn demote(&mut self, deferred: &dyn DeferredHits) {
        let (mut moves, mut chances) = (0, 0);
        while moves < MOVES_MAX
            && self.chains[usize::from(PROTECTED)].weight > self.protected_max
            && let Some(oldest) = self.oldest(PROTECTED)
        {
            let then = if chances < CHANCES_MAX { Reporting::Deferred } else { Reporting::Immediate };
            let hits = deferred.take(oldest, self.hash(oldest), then);
            if hits > 0 {
                self.sketch.count(self.hash(oldest), hits);
            }
            if hits > 0 && then == Reporting::Deferred {
                self.nodes.renew(&mut self.chains[usize::from(PROTECTED)], oldest);
                chances += 1;
            } else {
                self.move_to(oldest, PROBATION);
                moves += 1;
            }
        }
    }

    /// Moves the oldest entries of a window that is too large to the main region, and evicts until the weight is within the capacity.
    fn make_room(&mut self, evicted: &mut Vec<Evicted>) {
        for _ in 0..MOVES_MAX {
            match self.oldest(WINDOW) {
                Some(candidate) if self.chains[usize::from(WINDOW)].weight > self.window_max => {
                    self.compete(candidate, evicted);
                }
                _ => break,
            }
        }
        while self.weight() > self.capacity {
            let victim = self.victim().or(self.oldest(WINDOW));
            evicted.push(self.drop_entry(victim.expect("a weight above zero belongs to an entry")));
        }
    }

    /// Evicts victims of the main region that were read less often than the candidate, or else the candidate, if room is needed.
    /// A candidate that stays moves from the window to probation.
    fn compete(&mut self, candidate: EntryId, evicted: &mut Vec<Evicted>) {
        let frequency = self.frequency_of(candidate);
        while self.weight() > self.capacity {
            let Some(victim) = self.victim() else { break };
            if self.evicts(frequency, victim) {
                evicted.push(self.drop_entry(victim));
                continue;
            }
            evicted.push(self.drop_entry(candidate));
            return;
        }
        self.move_to(candidate, PROBATION);
    }

    #[inline]
    fn victim(&self) -> Option<EntryId> {
        self.oldest(PROBATION).or(self.oldest(PROTECTED))
    }

    #[inline]
    fn frequency_of(&self, candidate: EntryId) -> u8 {
        let node = self.nodes.get(candidate);
        if node.uses == ADMITTED { u8::MAX } else { self.sketch.frequency(node.hash) }
    }

    /// Whether a candidate with this frequency wins against a victim. A victim that stays may be [renewed](Setting::renews).
    #[inline]
    fn evicts(&mut self, frequency: u8, victim: EntryId) -> bool {
        let other = self.sketch.frequency(self.hash(victim));
        if self.renews && other > frequency {
            let place = usize::from(self.nodes.get(victim).place);
            self.nodes.renew(&mut self.chains[place], victim);
        }
        frequency > other
    }
}

impl Policy for TinyLfu {
    fn hit(&mut self, id: EntryId) {
        self.hit_or_defer(id, &NoneDeferred);
    }

    fn hit_or_defer(&mut self, id: EntryId, deferred: &dyn DeferredHits) -> Reporting {
        let node = self.nodes.get(id);
        let place = node.place;
        self.sketch.count(node.hash, 1);
        if place == PROBATION {
            self.move_to(id, PROTECTED);
        } else {
            self.nodes.renew(&mut self.chains[usize::from(place)], id);
        }
        self.demote(deferred);
        if self.nodes.get(id).place == PROTECTED { Reporting::Deferred } else { Reporting::Immediate }
    }

    fn follow(&mut self, setting: Setting) {
        self.set(setting);
    }

    fn insert(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        self.add(hash, weight, InsertCause::Loaded, evicted)
    }

    fn insert_written(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        self.add(hash, weight, InsertCause::Written, evicted)
    }

    fn remove(&mut self, id: EntryId) {
        self.drop_entry(id);
    }

    fn weight_of(&self, id: EntryId) -> u32 {
        self.nodes.get(id).weight
    }

    fn weight(&self) -> u64 {
        self.chains.iter().map(|chain| chain.weight).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prng::Prng;

    /// Each node that an insert writes is a cache line that it takes from the other cores.
    #[test]
    fn an_insert_whose_candidate_loses_writes_one_node() {
        let (mut policy, mut evicted) = (TinyLfu::new(1000, Setting::FIRST), Vec::new());
        let mut rng = Prng::new(1);
        let ids: Vec<_> = (0..1000).filter_map(|_| policy.insert(rng.next_u64(), 1, &mut evicted)).collect();
        for _ in 0..5 {
            ids[..990].iter().for_each(|id| policy.hit(*id));
        }
        for _ in 0..100 {
            let before = policy.nodes.clone();
            let id = policy.insert(rng.next_u64(), 1, &mut evicted);
            let written = ids.iter().copied().filter(|id| before.get(*id) != policy.nodes.get(*id));
            assert_eq!(written.collect::<Vec<_>>(), [id.unwrap()]);
        }
        assert_eq!((evicted.len(), policy.len()), (100, 1000));
    }
}
