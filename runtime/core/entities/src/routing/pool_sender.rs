//! The queues of a node's callers to the shards of one pool.

use std::sync::{Arc, OnceLock};

use synod_actors::actor::{ActorSystem, EntityEnvelope};
use synod_protocols::prng::Prng;
use synod_protocols::shard::{MessageId, RECEIPTS_KEPT};
use synod_wire::address::node_id;
use tokio::time::Instant;

use crate::model::options::limit_factor;
use crate::naming::placement_key::shard_of;
use crate::routing::placement_store::PlacementStore;
use crate::routing::queue_load::QueueLoad;
use crate::routing::shard_queue::ShardQueue;
use crate::routing::shared_sender::{RoutedQueue, SharedSender};

/// More than the lanes of a pool.
const LANES: u64 = 256;

pub(crate) struct PoolSender {
    sender: Arc<SharedSender>,
    shards: Box<[Arc<RoutedQueue>]>,
    placements: Arc<PlacementStore>,
    load: Arc<QueueLoad>,
    lane: u64,
    /// Takes over if the cluster has another number of shards than the program said.
    successor: OnceLock<Box<Self>>,
}

impl PoolSender {
    /// Each set of queues of a node to one pool has its own `lane`.
    pub(crate) fn new(
        system: &ActorSystem,
        placements: &Arc<PlacementStore>,
        load: &Arc<QueueLoad>,
        lane: u64,
    ) -> Self {
        let seed = system.env().seed ^ node_id(system.name()).0;
        let queue = |shard: u32| {
            // The other names are for clients, and for senders whose receipts never expire.
            let name = Prng::fork(seed, lane << 32 | u64::from(shard)).next_u64() % MessageId::CLIENT;
            RoutedQueue::new(ShardQueue::new(load.clone()), name, placements.clone(), shard)
        };
        Self {
            sender: SharedSender::new(system),
            shards: (0..placements.shards()).map(queue).collect(),
            placements: placements.clone(),
            load: load.clone(),
            lane,
            successor: OnceLock::new(),
        }
    }

    /// Whether this entity's shard has had no owner for a second. A redirect takes less.
    pub(crate) fn is_ownerless(&self, entity: &str) -> bool {
        self.route(entity).1.queue.ownerless_since.lock().is_some_and(|since| since.elapsed().as_secs() > 0)
    }

    /// Queues an envelope, or gives it back because too many wait.
    #[expect(clippy::result_large_err, reason = "a refused envelope goes back to its sender")]
    pub(crate) fn enqueue(&self, mut envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        let now = Instant::now();
        // Later nobody could tell whether it took effect.
        envelope.until = envelope.until.min(now + RECEIPTS_KEPT / 2);
        let (sender, routed) = self.route(&envelope.entity);
        if routed.queue.push(sender.system(), envelope, limit_factor(self.placements.shards()), now)? {
            sender.schedule(routed, now);
        }
        Ok(())
    }

    fn route(&self, entity: &str) -> (&Arc<SharedSender>, &Arc<RoutedQueue>) {
        let shards = self.placements.shards();
        if shards as usize == self.shards.len() {
            return (&self.sender, &self.shards[shard_of(entity.as_bytes(), shards) as usize]);
        }
        let replace =
            || Box::new(Self::new(self.sender.system(), &self.placements, &self.load, self.lane + LANES));
        self.successor.get_or_init(replace).route(entity)
    }
}
