//! Starts nodes without their volumes, and gives the volumes back later.

use crate::prng::Prng;
use crate::sim::Disk;
use crate::store::quorum::simulation::subject::QuorumWorld;
use crate::store::quorum::state::QuorumStore;
use crate::types::{NodeId, StoreId};

/// The volumes that are not mounted.
#[derive(Default)]
pub(super) struct MissingVolumes(Vec<(NodeId, (StoreId, Disk<QuorumStore>))>);

impl MissingVolumes {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Restarts a random node on an empty disk, unless its volume is missing already.
    pub(super) fn take_one(&mut self, rng: &mut Prng, world: &mut QuorumWorld) {
        let node = NodeId(rng.between(1, world.nodes().len() as u64));
        if self.0.iter().all(|(it, _)| *it != node) {
            self.0.extend(world.exchange_disk(node, None).map(|volume| (node, volume)));
        }
    }

    /// Restarts a random one of the nodes on its volume.
    pub(super) fn return_one(&mut self, rng: &mut Prng, world: &mut QuorumWorld) -> Option<NodeId> {
        let at = (!self.is_empty()).then(|| rng.below(self.0.len() as u64))?;
        let (node, volume) = self.0.swap_remove(at as usize);
        world.exchange_disk(node, Some(volume));
        Some(node)
    }
}
