//! Asks other hosts whether their replicas can take over, before this node gives up leadership or a copy.

use std::time::Duration;

use synod_actors::actor::ActorRef;
use synod_actors::boxed_join::join_all;
use tokio::time::timeout;

use crate::control::local_replicas::{DamagedReplica, LocalReplicas};
use crate::messages::interfaces::ShardApi;
use crate::messages::recovery::{AskReplica, ReplicaReport, VerifySnapshot};
use crate::routing::locator::RegionRef;

const TIMEOUT: Duration = Duration::from_millis(500);
/// How long a host may take to read a small snapshot.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(120);
/// It gets a second more for so many bytes.
const VERIFIED_BYTES_PER_SECOND: u64 = 4 << 20;

/// Whether a node reports that its replica is damaged, or that it cannot merge. `None` without an answer.
pub(super) async fn is_impaired(replicas: &LocalReplicas, node: &str, shard: u32) -> Option<bool> {
    Some(report_on(replicas, node, shard).await?.1.is_impaired == Some(true))
}

/// Whether an operator has to wait or to act, by the reports of the shard's other replicas. It takes at most a second.
pub(super) async fn damage_advice(replicas: &LocalReplicas, damaged: &DamagedReplica) -> &'static str {
    if !damaged.needs_other_replica {
        return "check the disk, and wait while this node tries to write the file anew";
    }
    let mut others = replicas.host.placements.known().1.names(damaged.shard);
    others.retain(|node| node != replicas.node.name().as_str());
    let mut asks = Vec::new();
    for node in &others {
        asks.push(timeout(2 * TIMEOUT, is_impaired(replicas, node, damaged.shard)));
    }
    let reports = Vec::from_iter(join_all(asks).await.into_iter().flatten().flatten());
    if !reports.contains(&false) {
        "no other node reports an intact copy. Start all hosts, and put back any file that you have moved. \
         Otherwise restore a backup: a continuous one has the latest writes (`synod backup PLACE --at latest FILE`). \
         Only without a backup, save the rest with `synod backup FILE --skip damaged`"
    } else if reports.len() >= 2 {
        "check the disk, and wait: the cluster replaces this copy from an intact one"
    } else {
        "another copy is intact, but the repair needs two other replicas that run. \
         Start or add a host, or run `synod recover --shards` if the shard has no majority"
    }
}

/// Whether a node reads all of its snapshot now, and finds it whole.
pub(super) async fn has_whole_copy(replicas: &LocalReplicas, node: &str, shard: u32) -> bool {
    let Some((region, report)) = report_on(replicas, node, shard).await else { return false };
    let seconds = u16::try_from(report.snapshot_bytes / VERIFIED_BYTES_PER_SECOND).unwrap_or(u16::MAX);
    let deadline = VERIFY_TIMEOUT + Duration::from_secs(seconds.into());
    region.ask(VerifySnapshot).deadline(deadline).await == Ok(true)
}

/// A node's region and its report.
async fn report_on(
    replicas: &LocalReplicas,
    node: &str,
    shard: u32,
) -> Option<(ActorRef<ShardApi>, ReplicaReport)> {
    let region = RegionRef::on(replicas.node.system(), &replicas.host.placements.pool, node, shard).await?;
    let RegionRef::Member(region) = region else { return None };
    let report = region.ask(AskReplica).deadline(TIMEOUT).await.ok()??;
    Some((region, report))
}
