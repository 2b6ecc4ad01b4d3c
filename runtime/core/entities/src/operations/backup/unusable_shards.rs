//! Finds the shards of which no replica can start, and gives a backup that skips damage empty ones in their place.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::stream;
use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_cluster::kv::{Consistency, Kv};
use synod_cluster::node::{BackupError, BackupPart, DAMAGED};
use synod_protocols::shard::Placement;

use crate::naming::pool::{PLACEMENT_KEY, PoolName};
use crate::operations::backup::export::empty_section;
use crate::routing::locator::RegionRef;
use crate::routing::stored_replica::stored_replica;

/// A shard, with its pool and its epoch.
pub(super) type UnusableShard = (PoolName, u32, u64);

/// Those whose hosts all report a damaged or missing file. A silent host may have an intact replica.
pub(super) async fn unusable_shards(
    system: &ActorSystem,
    pools: &BTreeMap<PoolName, Placement>,
) -> Vec<UnusableShard> {
    let mut unusable = Vec::new();
    for (pool, placement) in pools {
        let shards = 0..placement.shards.len() as u32;
        let answers = join_all(shards.map(|shard| is_unusable(system, pool, placement, shard))).await;
        for ((shard, place), is_unusable) in (0..).zip(&placement.shards).zip(answers) {
            unusable.extend(is_unusable.then(|| (pool.clone(), shard, place.epoch)));
        }
    }
    unusable
}

/// Puts an empty section for each of them among those of a cut, and lists it as lost.
pub(super) async fn add_empty_sections(
    map: &Kv,
    mut parts: Vec<BackupPart>,
    unusable: Vec<UnusableShard>,
) -> Result<Vec<BackupPart>, BackupError> {
    for (pool, shard, epoch) in unusable {
        // Only a recovery takes a shard's indexes far beyond those of the first map, and its epoch says how far.
        let index = map.get(PLACEMENT_KEY, Consistency::Linearizable).await.map_err(BackupError::of)?.index;
        let is_before = |part: &BackupPart| {
            PoolName::of_backup_part(&part.name).is_some_and(|other| (&other, part.section) < (&pool, shard))
        };
        let (at, data) = (parts.partition_point(is_before), empty_section(index.0.max(epoch)));
        parts.insert(at, BackupPart { section: shard, ..BackupPart::new(pool.backup_part(), data) });
        let line = pool.label(&format!("shard {shard}: all of it, because no replica can start\n"));
        parts.push(BackupPart::new(DAMAGED, stream::iter([Ok(Bytes::from(line))])));
    }
    Ok(parts)
}

async fn is_unusable(system: &ActorSystem, pool: &PoolName, placement: &Placement, shard: u32) -> bool {
    for node in placement.names(shard) {
        // For a replica that runs, the second question would read its whole log.
        if RegionRef::on(system, pool, &node, shard).await.is_some()
            || !stored_replica(system, &node, pool, shard).await.flatten().is_some_and(|it| it.is_unusable())
        {
            return false;
        }
    }
    true
}
