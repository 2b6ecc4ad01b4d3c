//! Asks the replicas of all shards of all pools, and writes the recoveries into the placements. It runs on any member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod_actors::boxed_join::join_all;
use synod_cluster::kv::{Consistency, Read};
use synod_cluster::members::Cluster;
use synod_cluster::replicated::DEADLINE;
use synod_cluster::row_requests::compare_and_set;
use synod_macros::boxed;
use synod_protocols::NodeId;
use synod_protocols::shard::Placement;
use synod_protocols::small_code::CollectMap;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use synod_wire::{decode, encode_body};

use crate::messages::recovery::{AskReplica, ReplicaReport, VerifySnapshot};
use crate::naming::pool::PoolName;
use crate::operations::backup::cut::read_placements;
use crate::operations::recovery::verdict::{LostShard, PoolSurvey, Reports, ShardFate, has_majority};
use crate::persistence::recovery_epoch::{STRIDE, ShardRecovery};
use crate::routing::locator::RegionRef;
use crate::routing::placement_error::PlacementError;
use crate::routing::placement_store::PlacementStore;
use crate::routing::stored_replica::{DISK_TIMEOUT, stored_replica};

/// The row that says by how many strides a shard's index may be ahead of the first map's. Unlike the placement, it outlives a restore.
const LEAD_KEY: &str = "synod/entities/lead";
/// How many shards are asked at a time.
const CONCURRENT_MAX: usize = 64;
/// How long a replica may take to answer.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What [`Cluster::recover_shards`](crate::ClusterEntities::recover_shards) does with shards of which no replica is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WithoutReplica {
    /// They stay without a host.
    Wait,
    /// They begin without entities.
    BeginEmpty,
}

/// The lost shards of one pool.
struct PoolLosses {
    pool: PoolName,
    placement: Placement,
    shards: Vec<(LostShard, Option<ShardRecovery>)>,
}

/// The shards of all pools that cannot elect a leader, and what `Cluster::recover_shards` does with them.
#[boxed]
pub(crate) async fn lost_shards(cluster: &Cluster, lost: &[&str]) -> Result<Vec<LostShard>, PlacementError> {
    let (pools, _) = survey_shards(cluster, lost).await?;
    Ok(pools.into_iter().flat_map(|pool| pool.shards).map(|(shard, _)| shard).collect())
}

/// Lets each of the [lost shards](Cluster::lost_shards) go on from its best replica.
#[boxed]
pub(crate) async fn recover_shards(
    cluster: &Cluster,
    lost: &[&str],
    without_replica: WithoutReplica,
) -> Result<Vec<LostShard>, PlacementError> {
    let ((pools, gone), mut all) = (survey_shards(cluster, lost).await?, Vec::new());
    let is_allowed = |it: &ShardRecovery| it.has_data || without_replica == WithoutReplica::BeginEmpty;
    for PoolLosses { pool, placement, shards } in pools {
        let recoveries: Vec<ShardRecovery> =
            shards.iter().filter_map(|(_, it)| it.clone()).filter(is_allowed).collect();
        let mut begun = BTreeMap::new();
        if !recoveries.is_empty() {
            let indexes = shards.iter().flat_map(|(shard, _)| &shard.replicas).map(|it| it.index);
            let reached = indexes.chain(placement.shards.iter().map(|place| place.epoch)).max();
            let since = reserve_epoch(cluster, reached.unwrap_or_default()).await?;
            let decide = |placement: &mut Placement| {
                begun = recoveries
                    .iter()
                    .filter(|it| it.enter(placement, since))
                    .map(|it| (it.shard, since))
                    .collect_map();
                // Only repairs begin while a wanted host is down. One that returns enrols again.
                gone.iter().for_each(|node| placement.dismiss(placement.view, *node));
                Ok(())
            };
            PlacementStore::new(pool, placement, Some(cluster.clone())).amend(decide).await?;
        }
        all.extend(shards.into_iter().map(|(shard, _)| match begun.get(&shard.shard) {
            Some(since) => LostShard { fate: ShardFate::Recovering, floor: Some(*since), ..shard },
            None => shard,
        }));
    }
    Ok(all)
}

/// Gives the losses, and those of `lost` that have no link.
async fn survey_shards(
    cluster: &Cluster,
    lost: &[&str],
) -> Result<(Vec<PoolLosses>, BTreeSet<NodeId>), PlacementError> {
    let (placements, view, system) =
        (read_placements(cluster.map()).await?, cluster.view(), cluster.system());
    let linked: BTreeSet<NodeId> = system.members().iter().chain([system.name()]).map(node_id).collect();
    let mut gone = BTreeSet::new();
    for name in lost {
        let peer = PeerName::new(name).ok_or_else(|| PlacementError::Name((*name).to_owned()))?;
        let node = node_id(&peer);
        if !view.members.contains_key(&peer) && !placements.values().any(|it| it.hosts.contains_key(&node)) {
            return Err(PlacementError::Unknown((*name).to_owned()));
        }
        gone.extend((!linked.contains(&node)).then_some(node));
    }
    let mut pools = Vec::new();
    for (pool, placement) in placements {
        let survey =
            PoolSurvey { pool: pool.to_string(), placement: &placement, linked: &linked, gone: &gone };
        let judged =
            (0..placement.shards.len() as u32).map(|shard| survey_shard(cluster, &pool, &survey, shard));
        let judged: Vec<_> =
            stream::iter(judged.collect::<Vec<_>>()).buffered(CONCURRENT_MAX).collect().await;
        pools.push(PoolLosses { pool, placement, shards: judged.into_iter().flatten().collect() });
    }
    Ok((pools, gone))
}

async fn survey_shard(
    cluster: &Cluster,
    pool: &PoolName,
    survey: &PoolSurvey<'_>,
    shard: u32,
) -> Option<(LostShard, Option<ShardRecovery>)> {
    let (placement, mut reports) = (survey.placement, Reports::new());
    let (listed, others): (Vec<_>, Vec<_>) =
        survey.running().partition(|node| placement.shards[shard as usize].on(*node).is_some());
    let ask = |node: NodeId| async move {
        let region = RegionRef::on(cluster.system(), pool, placement.name_of(node), shard).await?;
        let RegionRef::Member(region) = region else { return None };
        Some((node, region.ask(AskReplica).deadline(TIMEOUT).await.ok()??))
    };
    reports.extend(join_all(listed.iter().copied().map(ask)).await.into_iter().flatten());
    // The placement may be older than the shard's members, after a recovery of the first map.
    let mut vacant = BTreeSet::new();
    if !has_majority(&reports) {
        reports.extend(join_all(others.iter().copied().map(ask)).await.into_iter().flatten());
        // After a restart, a host opens only the replicas that the placement lists.
        let unopened: Vec<_> = others.into_iter().filter(|node| !reports.contains_key(node)).collect();
        let stored = unopened
            .iter()
            .map(|node| stored_replica(cluster.system(), placement.name_of(*node), pool, shard));
        for (node, stored) in unopened.iter().zip(join_all(stored.collect::<Vec<_>>()).await) {
            match stored {
                Some(Some(report)) => _ = reports.insert(*node, report),
                Some(None) => _ = vacant.insert(*node),
                None => {}
            }
        }
        // A listed replica that does not run is starting, unless its host has found it damaged.
        for node in listed {
            if !reports.contains_key(&node) {
                let stored =
                    stored_replica(cluster.system(), placement.name_of(node), pool, shard).await.flatten();
                reports.extend(stored.filter(ReplicaReport::is_unusable).map(|report| (node, report)));
            }
        }
        verify_tied(cluster, pool, placement, shard, &mut reports).await;
    }
    survey.judge(shard, &reports, &vacant)
}

/// If several replicas have the latest log, marks those that find damage in their snapshots now.
async fn verify_tied(
    cluster: &Cluster,
    pool: &PoolName,
    placement: &Placement,
    shard: u32,
    reports: &mut Reports,
) {
    let latest = reports.values().map(|report| report.end).max().filter(|end| end.1 > 0);
    let tied: Vec<_> = reports.iter_mut().filter(|(_, report)| Some(report.end) == latest).collect();
    if tied.len() < 2 {
        return;
    }
    for (node, report) in tied {
        if report.is_impaired == Some(false)
            && let Some(RegionRef::Member(region)) =
                RegionRef::on(cluster.system(), pool, placement.name_of(*node), shard).await
        {
            if region.ask(VerifySnapshot).deadline(DISK_TIMEOUT).await != Ok(false) {
                // The first one without known damage is chosen.
                return;
            }
            report.is_impaired = Some(true);
        }
    }
}

/// An epoch above `reached`, and above every index that a shard has ever had, even one of which nothing is left.
///
/// Only a recovery takes a shard further ahead of the first map, because a restore moves both.
async fn reserve_epoch(cluster: &Cluster, reached: u64) -> Result<u64, PlacementError> {
    loop {
        let Read { value: row, index } = cluster.map().get(LEAD_KEY, Consistency::Linearizable).await?;
        let lead = row.as_ref().map(|row| decode::<u64>(&row.value, usize::MAX)).transpose();
        let (lead, map) = (lead.map_err(|_| PlacementError::Unreadable)?, index.0 / STRIDE);
        let stride = (map + lead.unwrap_or_default()).max(reached / STRIDE) + 1;
        let (before, value) = (row.map(|row| row.index), Some(encode_body(&(stride - map))));
        if compare_and_set(cluster.map(), LEAD_KEY, before, value, DEADLINE).await? {
            return Ok(stride * STRIDE);
        }
    }
}
