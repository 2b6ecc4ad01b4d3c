//! Copies of entries that other nodes own.
//!
//! Each answer of an owner carries the number of its last invalidation. The node has then applied all invalidations from before its
//! request, or it finds a gap and drops that owner's copies. So a copy is at most as old as the last answered request.

use std::collections::BTreeMap;
use std::time::Duration;

use super::message::Hit;
use super::store::{Item, ItemStore};
use crate::types::{NodeId, Timestamp};

pub(super) struct Near<S> {
    pub(super) store: S,
    /// How often invalidations were missed.
    pub(super) gaps: u64,
    staleness: Duration,
    origins: BTreeMap<NodeId, CopyOrigin>,
}

/// One owner in the present epoch.
#[derive(Default)]
struct CopyOrigin {
    sequence: u64,
    /// Copies of earlier generations count as dropped.
    generation: u64,
    fresh_until: Timestamp,
}

impl<S: ItemStore> Near<S> {
    pub(super) const fn new(store: S, staleness: Duration) -> Self {
        Self { store, gaps: 0, staleness, origins: BTreeMap::new() }
    }

    /// Begins an epoch without copies.
    pub(super) fn reset(&mut self) {
        self.store.retain(|_| false);
        self.origins.clear();
    }

    pub(super) fn find(&mut self, now: Timestamp, owner: NodeId, key: &[u8]) -> Option<&Item> {
        let origin = self.origins.get(&owner).filter(|origin| now < origin.fresh_until)?;
        let item = self.store.find(key)?;
        (item.mark == origin.generation && now < item.expires).then_some(item)
    }

    pub(super) fn invalidate(&mut self, owner: NodeId, sequence: u64, key: Option<&[u8]>) {
        let origin = self.advance(owner, sequence.saturating_sub(1));
        origin.sequence = origin.sequence.max(sequence);
        match key {
            Some(key) => drop(self.store.remove(key)),
            None => origin.generation += 1,
        }
    }

    /// An owner has answered a request that left at `sent`, possibly with a value to copy.
    pub(super) fn answered(
        &mut self,
        owner: NodeId,
        sequence: u64,
        sent: Timestamp,
        copy: Option<(&[u8], &Hit)>,
    ) {
        let staleness = self.staleness;
        let origin = self.advance(owner, sequence);
        origin.fresh_until = origin.fresh_until.max(sent.after(staleness));
        // An invalidation of this very value may have overtaken the answer.
        let is_current = sequence == origin.sequence;
        if let Some((key, hit)) = copy.filter(|_| is_current && !staleness.is_zero()) {
            let expires = hit.left.map_or(Timestamp::NEVER, |left| sent.after(left));
            let item = Item { value: hit.value.clone(), expires, stamp: hit.stamp, mark: origin.generation };
            self.store.insert(key, item, |_, _| {});
        }
    }

    /// Drops an owner's copies unless all its invalidations up to `sequence` have arrived.
    fn advance(&mut self, owner: NodeId, sequence: u64) -> &mut CopyOrigin {
        let origin = self.origins.entry(owner).or_default();
        if sequence > origin.sequence {
            origin.sequence = sequence;
            origin.generation += 1;
            self.gaps += 1;
        }
        origin
    }
}
