//! [`Entities`]: one pool of shards, with this node's queues to them.

use std::sync::{Arc, OnceLock};

use synod_actors::actor::{ActorSystem, EntityEnvelope};
use synod_cluster::node::Service;

use crate::messages::live::WatchId;
use crate::routing::locator::{KnownOwners, OwningThreads};
use crate::routing::placement_store::PlacementStore;
use crate::routing::pool_sender::PoolSender;
use crate::routing::queue_load::QueueLoad;

/// The shards of one pool. Most clusters have only the pool `default`.
pub struct Entities {
    system: ActorSystem,
    sender: PoolSender,
    /// For transactions across shards. Their answers take several commits, and must not delay other messages.
    chains: OnceLock<PoolSender>,
    /// For live reads, so that they wait for no write to another entity, and need no receipts.
    live: [OnceLock<PoolSender>; 2],
    placements: Arc<PlacementStore>,
    load: Arc<QueueLoad>,
    owners: KnownOwners,
    threads: OwningThreads,
}

impl Service for Entities {}

impl Entities {
    /// The name of the pool.
    #[must_use]
    pub fn name(&self) -> &str {
        self.placements.pool.as_str()
    }

    /// The name of a shard's Raft group.
    #[doc(hidden)]
    #[must_use]
    pub fn group_name(&self, shard: u32) -> String {
        self.placements.pool.group(shard)
    }

    /// Whether a host has handled only part of this node's waiting calls in the last second.
    #[doc(hidden)]
    #[must_use]
    pub fn has_busy_host(&self) -> bool {
        self.load.has_busy_host()
    }

    pub(crate) fn new(system: &ActorSystem, placements: Arc<PlacementStore>) -> Arc<Self> {
        let load = QueueLoad::new(system, placements.pool.as_str());
        let sender = PoolSender::new(system, &placements, &load, 0);
        Arc::new(Self {
            system: system.clone(),
            sender,
            chains: OnceLock::new(),
            live: Default::default(),
            placements,
            load,
            owners: KnownOwners::default(),
            threads: OwningThreads::default(),
        })
    }

    pub(crate) const fn placements(&self) -> &Arc<PlacementStore> {
        &self.placements
    }

    pub(crate) fn queue_load(&self) -> &QueueLoad {
        &self.load
    }

    pub(crate) const fn owners(&self) -> &KnownOwners {
        &self.owners
    }

    pub(crate) const fn owning_threads(&self) -> &OwningThreads {
        &self.threads
    }

    pub(crate) const fn system(&self) -> &ActorSystem {
        &self.system
    }

    /// As [`Entities::enqueue`], for a transaction across shards.
    #[expect(clippy::result_large_err, reason = "a refused envelope goes back to its sender")]
    pub(crate) fn enqueue_chain(&self, envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        self.chains
            .get_or_init(|| PoolSender::new(&self.system, &self.placements, &self.load, 1))
            .enqueue(envelope)
    }

    /// The queues for a live read. Heavy clients have their own, so that others do not wait behind them.
    pub(crate) fn live_sender(&self, watch: WatchId) -> &PoolSender {
        let lane = usize::from(watch.is_heavy());
        self.live[lane]
            .get_or_init(|| PoolSender::new(&self.system, &self.placements, &self.load, 2 + lane as u64))
    }

    /// Queues an envelope for a shard of this pool, or gives it back because too many wait.
    #[expect(clippy::result_large_err, reason = "a refused envelope goes back to its sender")]
    pub(crate) fn enqueue(&self, envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        self.sender.enqueue(envelope)
    }
}
