//! W-TinyLFU whose window adapts to the traffic, as in Einziger, Eytan, Friedman and Manes, *Adaptive software cache management*
//! (Middleware 2018). It does not climb hills, which takes many samples and stops at a local best: small simulations compare settings.

use super::mini_simulations::MiniSimulations;
use super::policy::NoneDeferred;
use super::tiny_lfu::{InsertCause, TinyLfu};
use super::{DeferredHits, EntryId, Evicted, Policy, Reporting, Setting};

/// The default policy.
#[derive(Clone, Debug)]
pub(super) struct Adaptive {
    capacity: u64,
    policy: TinyLfu,
    /// From the moment the weight of an entry can be estimated.
    simulations: Option<Box<MiniSimulations>>,
    /// The number of entries that the rehearsal was made for.
    expected: u64,
    /// The latest setting, until the cache takes it.
    changed: Option<Setting>,
    /// How the last entry arrived. A trial that lacks an entry which the cache has takes it in the same way.
    arrival: InsertCause,
}

/// From so many entries on their mean weight tells how many there will be.
const ENTRIES_MIN: usize = 16;
/// The rehearsal starts again when there are so many times more entries than expected, or fewer.
const ERROR_MAX: u64 = 4;

impl Adaptive {
    pub(super) fn new(capacity: u64) -> Self {
        Self {
            capacity,
            policy: TinyLfu::new(capacity, Setting::FIRST),
            simulations: None,
            expected: 0,
            changed: None,
            arrival: InsertCause::Loaded,
        }
    }

    fn add(
        &mut self,
        hash: u64,
        weight: u32,
        arrival: InsertCause,
        evicted: &mut Vec<Evicted>,
    ) -> Option<EntryId> {
        self.arrival = arrival;
        self.prepare();
        self.simulate(hash, weight);
        self.policy.add(hash, weight, arrival, evicted)
    }

    /// Starts the rehearsal for the number of entries that fill the cache if they weigh as much as those that are there.
    fn prepare(&mut self) {
        let len = self.policy.len();
        if len < ENTRIES_MIN {
            return;
        }
        let mean = (self.policy.weight() / len as u64).max(1);
        let expected = (self.capacity / mean).max(1);
        let is_near =
            expected / ERROR_MAX <= self.expected && self.expected <= expected.saturating_mul(ERROR_MAX);
        if self.simulations.is_none() || !is_near {
            self.expected = expected;
            self.simulations = Some(Box::new(MiniSimulations::new(self.capacity, expected)));
        }
    }

    fn simulate(&mut self, hash: u64, weight: u32) {
        let setting =
            self.simulations.as_mut().and_then(|simulations| simulations.access(hash, weight, self.arrival));
        if let Some(setting) = setting {
            self.policy.set(setting);
            self.changed = Some(setting);
        }
    }
}

impl Policy for Adaptive {
    fn hit(&mut self, id: EntryId) {
        self.hit_or_defer(id, &NoneDeferred);
    }

    fn hit_or_defer(&mut self, id: EntryId, deferred: &dyn DeferredHits) -> Reporting {
        let hash = self.policy.hash(id);
        self.simulate(hash, self.policy.weight_of(id));
        let reporting = self.policy.hit_or_defer(id, deferred);
        // The rehearsal needs every read of its sample.
        let is_sampled = self.simulations.as_ref().is_none_or(|simulations| simulations.samples(hash));
        if is_sampled { Reporting::Immediate } else { reporting }
    }

    fn take_setting(&mut self) -> Option<Setting> {
        self.changed.take()
    }

    fn insert(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        self.add(hash, weight, InsertCause::Loaded, evicted)
    }

    fn insert_written(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        self.add(hash, weight, InsertCause::Written, evicted)
    }

    fn remove(&mut self, id: EntryId) {
        self.policy.remove(id);
    }

    fn weight_of(&self, id: EntryId) -> u32 {
        self.policy.weight_of(id)
    }

    fn weight(&self) -> u64 {
        self.policy.weight()
    }
}
