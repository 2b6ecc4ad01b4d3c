//! Tells whether a node of an earlier version can still be a member. Such a node misreads new checks and new keys of routes.

use std::time::Duration;

use synod::services::members::Cluster;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the cluster refuses release 0.2.0 and earlier ones. `None` until this node knows the cluster.
#[must_use]
pub fn is_finished(cluster: &Cluster) -> Option<bool> {
    let is_known = cluster.identity().is_some();
    let is_finished = cluster.node()?.format_level() >= 2;
    (is_finished || is_known).then_some(is_finished)
}

/// The same after a short wait, because a new cluster gets its identity a moment after its first leader.
pub(crate) async fn learn(cluster: &Cluster) -> Option<bool> {
    let until = Instant::now() + IDENTITY_TIMEOUT;
    while is_finished(cluster).is_none() && Instant::now() < until {
        sleep(POLL_INTERVAL).await;
    }
    is_finished(cluster)
}
