//! [`Entities`]: one pool of shards, with this node's queues to them.

use std::sync::Arc;

use crate::actor::{ActorSystem, EntityEnvelope};
use crate::node::Service;
use crate::services::entities::routing::locator::KnownOwners;
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::pool_sender::PoolSender;

/// The shards of one pool. Most clusters have only the pool `default`.
pub struct Entities {
    system: ActorSystem,
    sender: PoolSender,
    placements: Arc<PlacementStore>,
    owners: KnownOwners,
}

impl Service for Entities {}

impl Entities {
    /// The name of the pool.
    #[must_use]
    pub fn name(&self) -> &str {
        self.placements.pool.as_str()
    }

    pub(crate) fn new(system: &ActorSystem, placements: Arc<PlacementStore>) -> Arc<Self> {
        let sender = PoolSender::new(system, &placements);
        Arc::new(Self { system: system.clone(), sender, placements, owners: KnownOwners::default() })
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
    pub(crate) fn enqueue(&self, envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        self.sender.enqueue(envelope)
    }
}
