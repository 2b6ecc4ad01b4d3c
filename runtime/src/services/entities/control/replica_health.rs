//! Asks other hosts whether their replicas can take over, before this node gives up leadership or a copy.

use std::time::Duration;

use crate::actor::ActorRef;
use crate::error::Cause;
use crate::services::entities::control::local_replicas::LocalReplicas;
use crate::services::entities::messages::interfaces::ShardApi;
use crate::services::entities::messages::recovery::{AskReplica, ReplicaReport, VerifySnapshot};
use crate::services::entities::routing::locator::RegionRef;

const TIMEOUT: Duration = Duration::from_millis(500);
/// How long a host may take to read a small snapshot.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(120);
/// It gets a second more for so many bytes.
const VERIFIED_BYTES_PER_SECOND: u64 = 4 << 20;

/// Whether a node reports that its replica is damaged, or that it cannot merge. `None` without an answer.
pub(super) async fn is_impaired(replicas: &LocalReplicas, node: &str, shard: u32) -> Option<bool> {
    Some(report_on(replicas, node, shard).await?.1.is_some_and(|it| it.is_impaired == Some(true)))
}

/// Whether a node reads all of its snapshot now, and finds it whole.
pub(super) async fn has_whole_copy(replicas: &LocalReplicas, node: &str, shard: u32) -> bool {
    let Some((region, report)) = report_on(replicas, node, shard).await else { return false };
    // An earlier release does not read from its snapshot while it runs.
    let Some(report) = report.filter(|it| it.is_impaired.is_some()) else { return true };
    let seconds = u16::try_from(report.snapshot_bytes / VERIFIED_BYTES_PER_SECOND).unwrap_or(u16::MAX);
    let deadline = VERIFY_TIMEOUT + Duration::from_secs(seconds.into());
    region.ask(VerifySnapshot).deadline(deadline).await == Ok(true)
}

/// A node's region, and its report if its release gives one.
async fn report_on(
    replicas: &LocalReplicas,
    node: &str,
    shard: u32,
) -> Option<(ActorRef<ShardApi>, Option<ReplicaReport>)> {
    let region = RegionRef::on(replicas.node.system(), &replicas.host.placements.pool, node, shard).await?;
    let RegionRef::Member(region) = region else { return None };
    match region.ask(AskReplica).deadline(TIMEOUT).await {
        Ok(report) => Some((region, Some(report?))),
        Err(error) => (error.cause == Cause::Unsupported).then_some((region, None)),
    }
}
