//! Hands over the groups that a slow or drained node leads. Its shards follow their placement instead, which deals them evenly.

use std::sync::Arc;
use std::time::Duration;

use synod_protocols::repair::SlowCause;
use synod_wire::address::node_id;
use tokio::time::{sleep, timeout};

use crate::members::local_view::LocalView;
use crate::node::Node;
use crate::replicated::{Replicas, SHARD_GROUPS};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// A group takes no writes during an attempt, so the pause doubles after each one that fails, up to this time.
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// Runs until the node ends.
pub(crate) async fn obey_demotion(local: Arc<LocalView>) {
    let Some(replicas) = Node::around(&local.system).map(|node| node.replicas()) else { return };
    let node = local.system.name();
    let is_demoted = || local.fencing.demoted().contains(&node_id(node));
    loop {
        while !is_demoted() {
            sleep(POLL_INTERVAL).await;
        }
        match local.slow_mark() {
            Some(cause) => {
                tracing::warn!(%node, cause = cause.name(), "this node is slow, and stops leading")
            }
            None => tracing::info!(%node, "this node is drained of leaders"),
        }
        // It can still win an election, and leads on if no other member can.
        let mut pause = POLL_INTERVAL;
        while is_demoted() {
            let _late = timeout(HANDOVER_TIMEOUT, hand_over(&local, &replicas)).await;
            pause = if led_groups(&replicas).is_empty() { POLL_INTERVAL } else { PAUSE_MAX.min(pause * 2) };
            sleep(pause).await;
        }
        tracing::info!(%node, "this node may lead again");
    }
}

async fn hand_over(local: &LocalView, replicas: &Replicas) {
    let avoided = &local.fencing.demoted() | &local.fencing.unfit();
    replicas.hand_over_avoiding(&led_groups(replicas), &avoided).await;
    if local.slow_mark() == Some(SlowCause::Disk) {
        replicas.show_leaders().await;
    }
}

fn led_groups(replicas: &Replicas) -> Vec<String> {
    let mut led = replicas.led();
    led.retain(|service| !service.starts_with(SHARD_GROUPS));
    led
}
