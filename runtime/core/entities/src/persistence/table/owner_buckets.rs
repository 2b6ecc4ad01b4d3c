//! The buckets in which each entity may have slots of side records and far reminders, so that its removal searches no others.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::RandomState;

use crate::persistence::side_records::owning_entity;
use crate::persistence::table::format::BUCKETS;
use crate::persistence::table::slot_bucket::SlotBucket;

/// By the hash of an entity's name, one bit for each bucket. A bit may outlast its slots.
#[derive(Default)]
pub(super) struct OwnerBuckets(HashMap<u64, u64, RandomState>);

impl OwnerBuckets {
    /// Call it for each new slot.
    pub(super) fn add(&mut self, name: &str, bucket: usize) {
        if let Some(entity) = owning_entity(name) {
            *self.0.entry(self.0.hasher().hash_one(entity)).or_default() |= 1 << bucket;
        }
    }

    pub(super) fn of(&self, entity: &str) -> impl Iterator<Item = usize> + use<> {
        let bits = self.0.get(&self.0.hasher().hash_one(entity)).copied().unwrap_or_default();
        (0..BUCKETS).filter(move |bucket| bits & 1 << bucket != 0)
    }

    /// Forgets the entities without slots, once they are the majority.
    pub(super) fn trim(&mut self, buckets: &[Arc<SlotBucket>]) {
        if self.0.len() <= 2 * buckets.iter().map(|bucket| bucket.side_names().len()).sum::<usize>() {
            return;
        }
        *self = Self::default();
        for (number, bucket) in buckets.iter().enumerate() {
            bucket.side_names().for_each(|name| self.add(name, number));
        }
    }
}
