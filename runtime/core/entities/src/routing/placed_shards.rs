//! The replicas that the placements of all pools list, for the verdict. The hosts report which of them count.

use std::sync::Arc;
use std::time::Duration;

use synod_cluster::kv::{Consistency, Range};
use synod_cluster::node::{CopySet, Node};
use synod_protocols::LogIndex;
use synod_protocols::raft::Restoration;
use synod_protocols::shard::{Placement, ShardReplica};
use synod_protocols::vec_map::VecMap;
use synod_wire::decode;
use tokio::time::timeout;

use crate::naming::pool::{PLACEMENT_KEY, PoolName};
use crate::routing::pools::Pools;

type PoolPlacements = VecMap<PoolName, Arc<Placement>>;

/// All shards, also those of pools that this node does not use. `None` if it can neither read nor remember a placement.
pub async fn placed_shards(node: &Node, limit: Duration) -> Option<Vec<CopySet>> {
    let placements =
        timeout(limit, stored_placements(node)).await.ok().flatten().or_else(|| remembered(node))?;
    let mut sets = Vec::new();
    for (pool, placement) in &placements {
        for (shard, place) in (0..).zip(&placement.shards) {
            let name = |replica: &ShardReplica| placement.name_of(replica.node).to_owned();
            // A replica that is arriving has no vote yet.
            let voters = place.replicas.iter().filter(|it| place.moving.is_none() || it.since < place.epoch);
            let mut set = CopySet::of_shard(pool.as_str(), shard);
            set.expected = voters.clone().filter(|it| !it.leaves).map(name).collect();
            set.add_majority(voters.map(name).collect());
            sets.push(set);
        }
    }
    Some(sets)
}

/// All shards, with the voters that they have once their moves end. Only a node that follows no placement has to read.
pub async fn planned_shards(node: &Node, limit: Duration) -> Vec<CopySet> {
    let placements = match remembered(node) {
        Some(placements) => placements,
        None => timeout(limit, stored_placements(node)).await.ok().flatten().unwrap_or_default(),
    };
    let mut sets = Vec::new();
    for (pool, placement) in &placements {
        for (shard, place) in (0..).zip(&placement.shards) {
            let mut set = CopySet::of_shard(pool.as_str(), shard);
            set.add_majority(place.voters().map(|voter| placement.name_of(voter).to_owned()).collect());
            sets.push(set);
        }
    }
    sets
}

/// Reads any replica of the first map, so it needs no majority.
pub async fn stored_placements(node: &Node) -> Option<PoolPlacements> {
    let (cluster, mut placements, mut after) = (node.cluster().ok()?, VecMap::new(), None);
    loop {
        let range = Range { prefix: PLACEMENT_KEY.to_owned(), after, limit: usize::MAX };
        let page = cluster.map().range(range, Consistency::Stale).await.ok()?;
        // A row from before a restore is about the disks of another cluster.
        for row in page.value.iter().filter(|row| !Restoration::parts(row.index, page.index)) {
            if let Some(pool) = PoolName::of_placement_key(&row.key) {
                placements.insert(pool, Arc::new(decode::<Placement>(&row.value, usize::MAX).ok()?));
            }
        }
        let Some(last) = page.value.last() else { return Some(placements) };
        after = Some(last.key.clone());
    }
}

fn remembered(node: &Node) -> Option<PoolPlacements> {
    let pools = node.service::<Pools>()?.known();
    let read = pools.iter().map(|pool| pool.placements()).filter(|it| it.known().0 != LogIndex::ZERO);
    let placements: PoolPlacements = read.map(|it| (it.pool.clone(), it.known().1)).collect();
    (!placements.is_empty()).then_some(placements)
}
