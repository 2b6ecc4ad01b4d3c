//! The queues of a node's callers to the shards of one pool.

use std::sync::Arc;

use synod_protocols::prng::Prng;
use synod_protocols::shard::{MessageId, RECEIPTS_KEPT};
use tokio::time::Instant;

use crate::actor::{ActorSystem, EntityEnvelope};
use crate::address::node_id;
use crate::services::entities::options::limit_factor;
use crate::services::entities::placement_key::shard_of;
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::shard_queue::ShardQueue;
use crate::services::entities::routing::shared_sender::{RoutedQueue, SharedSender};

pub(crate) struct PoolSender {
    sender: Arc<SharedSender>,
    shards: Box<[Arc<RoutedQueue>]>,
}

impl PoolSender {
    /// Each set of queues of a node to one pool has its own `lane`.
    pub(crate) fn new(system: &ActorSystem, placements: &Arc<PlacementStore>, lane: u64) -> Self {
        let seed = system.env().seed ^ node_id(system.name()).0;
        let queue = |shard: u32| {
            // The other names are for clients, and for senders whose receipts never expire.
            let name = Prng::fork(seed, lane << 32 | u64::from(shard)).next_u64() % MessageId::CLIENT;
            RoutedQueue::new(ShardQueue::default(), name, placements.clone(), shard)
        };
        Self { sender: SharedSender::new(system), shards: (0..placements.shards).map(queue).collect() }
    }

    /// Whether this entity's shard has had no owner for a second. A redirect takes less.
    pub(crate) fn is_ownerless(&self, entity: &str) -> bool {
        let shard = shard_of(entity.as_bytes(), self.shards.len() as u32);
        self.shards[shard as usize]
            .queue
            .ownerless_since
            .lock()
            .is_some_and(|since| since.elapsed().as_secs() > 0)
    }

    /// Queues an envelope, or gives it back because too many wait.
    pub(crate) fn enqueue(&self, mut envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        let now = Instant::now();
        // Later nobody could tell whether it took effect.
        envelope.until = envelope.until.min(now + RECEIPTS_KEPT / 2);
        let routed = &self.shards[shard_of(envelope.entity.as_bytes(), self.shards.len() as u32) as usize];
        if routed.queue.push(envelope, limit_factor(self.shards.len() as u32))? {
            self.sender.schedule(routed, now);
        }
        Ok(())
    }
}
