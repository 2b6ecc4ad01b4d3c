//! [`Entities`]: one pool of shards, with this node's queues to them.

use std::sync::Arc;

use synod_protocols::prng::Prng;
use synod_protocols::shard::{MessageId, RECEIPTS_KEPT, shard_of};
use tokio::time::Instant;

use crate::actor::{ActorSystem, EntityEnvelope};
use crate::address::node_id;
use crate::node::Service;
use crate::services::entities::routing::locator::{KnownOwners, ShardLocator};
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::shard_queue::ShardQueue;

/// The shards of one pool. Most clusters have only the pool `default`.
pub struct Entities {
    system: ActorSystem,
    queues: Arc<[ShardQueue]>,
    placements: Arc<PlacementStore>,
    owners: KnownOwners,
    /// Draws the name by which owners know each queue.
    seed: u64,
}

impl Service for Entities {}

impl Entities {
    /// The name of the pool.
    #[must_use]
    pub fn name(&self) -> &str {
        self.placements.pool.as_str()
    }

    pub(crate) fn new(system: &ActorSystem, placements: Arc<PlacementStore>) -> Arc<Self> {
        let queues = (0..placements.shards).map(|_| ShardQueue::default()).collect();
        let seed = system.env().seed ^ node_id(system.name()).0;
        Arc::new(Self { system: system.clone(), queues, placements, owners: KnownOwners::default(), seed })
    }

    pub(crate) const fn placements(&self) -> &Arc<PlacementStore> {
        &self.placements
    }

    pub(crate) const fn owners(&self) -> &KnownOwners {
        &self.owners
    }

    pub(crate) const fn system(&self) -> &ActorSystem {
        &self.system
    }

    /// Queues an envelope for a shard of this pool, or gives it back because too many wait.
    pub(crate) fn enqueue(&self, mut envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        // Later nobody could tell whether it took effect.
        envelope.until = envelope.until.min(Instant::now() + RECEIPTS_KEPT / 2);
        let shard = shard_of(envelope.entity.as_bytes(), self.queues.len() as u32);
        let place = shard as usize;
        if self.queues[place].push(envelope)? {
            let locator = ShardLocator::new(self.system.clone(), shard, self.placements.clone());
            let (queues, system) = (self.queues.clone(), self.system.clone());
            // The other names are for clients, and for senders whose receipts never expire.
            let sender = Prng::fork(self.seed, u64::from(shard)).next_u64() % MessageId::CLIENT;
            self.system.core.run(place, async move { queues[place].run(&system, sender, locator).await });
        }
        Ok(())
    }
}
