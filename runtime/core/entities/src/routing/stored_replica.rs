//! Asks a host about a replica that it does not run.

use std::time::Duration;

use synod_actors::actor::ActorSystem;
use tokio::time::timeout;

use crate::messages::interfaces::{HostDiskApi, PLACEMENT_SERVER};
use crate::messages::recovery::{AskStoredReplica, ReplicaReport};
use crate::naming::pool::PoolName;

/// How long a host may take to read the log of a replica that does not run, or a snapshot.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_secs(3);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// What a host's disk has of a shard. `None` if the host does not tell, as one of release dea9174.
pub(crate) async fn stored_replica(
    system: &ActorSystem,
    node: &str,
    pool: &PoolName,
    shard: u32,
) -> Option<Option<ReplicaReport>> {
    let host =
        timeout(LOOKUP_TIMEOUT, system.lookup_on::<HostDiskApi>(node, PLACEMENT_SERVER)).await.ok()??;
    let stored =
        host.ask(AskStoredReplica { pool: pool.to_string(), shard }).deadline(DISK_TIMEOUT).await.ok()?;
    stored
        .inspect_err(|error| tracing::warn!(host = node, %pool, shard, %error, "a replica cannot be read"))
        .ok()
}
