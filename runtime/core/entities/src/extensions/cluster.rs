//! The methods that entities add to a cluster.

use std::sync::Arc;

use easy_ext::ext;
use synod_cluster::members::Cluster;

use crate::operations::recovery::coordinator::{WithoutReplica, lost_shards, recover_shards};
use crate::operations::recovery::verdict::LostShard;
use crate::routing::handle::Entities;
use crate::routing::placement_error::PlacementError;
use crate::routing::pools::Pools;

/// Inspects and recovers the shards of a [`Cluster`]. The prelude imports it.
#[ext(ClusterEntities)]
impl Cluster {
    /// All pools, if this node hosts or reaches any.
    pub fn pools(&self) -> Option<Arc<Pools>> {
        Pools::of(self.system())
    }

    /// The entities that this node hosts or reaches, as [`Node::entities`](crate::NodeEntities::entities) gives them.
    pub fn entities(&self) -> Option<Arc<Entities>> {
        Pools::of(self.system())?.own()
    }

    /// Lets each of the [lost shards](Cluster::lost_shards) go on from its best replica. Returns them once that is decided; the hosts carry it out.
    ///
    /// Changes that the replica never received are gone. So are the messages that they handled or sent, and a message that is handled again
    /// sends again. All other replicas of these shards are deleted, also on a lost host that returns.
    ///
    /// # Errors
    /// [`PlacementError`]; some shards may be recovering. Call it again to go on.
    pub async fn recover_shards(
        &self,
        lost: &[&str],
        without_replica: WithoutReplica,
    ) -> Result<Vec<LostShard>, PlacementError> {
        recover_shards(self, lost, without_replica).await
    }

    /// The shards of all pools that cannot elect a leader, and what [`Cluster::recover_shards`] does with them. Changes nothing.
    ///
    /// `lost` are hosts that are gone for good. A host that answers counts with what it has, even if it is named.
    ///
    /// # Errors
    /// [`PlacementError`].
    pub async fn lost_shards(&self, lost: &[&str]) -> Result<Vec<LostShard>, PlacementError> {
        lost_shards(self, lost).await
    }
}
