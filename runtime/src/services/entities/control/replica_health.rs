//! Asks other hosts whether their replicas can take over, before this node gives up leadership or a copy.

use std::time::Duration;

use crate::actor::ActorRef;
use crate::error::Cause;
use crate::services::entities::control::local_replicas::LocalReplicas;
use crate::services::entities::messages::interfaces::ShardApi;
use crate::services::entities::messages::recovery::{AskReplica, VerifySnapshot};
use crate::services::entities::routing::locator::RegionRef;

const TIMEOUT: Duration = Duration::from_millis(500);
/// How long a host may take to read a shard's snapshot.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(120);

/// Whether a node reports that its replica is damaged, or that it cannot merge. `None` without an answer.
pub(super) async fn is_impaired(replicas: &LocalReplicas, node: &str, shard: u32) -> Option<bool> {
    Some(report_on(replicas, node, shard).await?.1 == Some(true))
}

/// Whether a node reads all of its snapshot now, and finds it whole.
pub(super) async fn has_whole_copy(replicas: &LocalReplicas, node: &str, shard: u32) -> bool {
    let Some((region, is_impaired)) = report_on(replicas, node, shard).await else { return false };
    // An earlier release does not read from its snapshot while it runs.
    is_impaired.is_none() || region.ask(VerifySnapshot).deadline(VERIFY_TIMEOUT).await == Ok(true)
}

/// A node's region, and whether it is impaired if its release reports that.
async fn report_on(
    replicas: &LocalReplicas,
    node: &str,
    shard: u32,
) -> Option<(ActorRef<ShardApi>, Option<bool>)> {
    let region = RegionRef::on(replicas.node.system(), &replicas.host.placements.pool, node, shard).await?;
    let RegionRef::Member(region) = region else { return None };
    match region.ask(AskReplica).deadline(TIMEOUT).await {
        Ok(report) => Some((region, report?.is_impaired)),
        Err(error) => (error.cause == Cause::Unsupported).then_some((region, None)),
    }
}
