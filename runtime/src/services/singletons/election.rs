//! Competes for the row of a singleton, and runs its instance while this node owns the row.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::node::Node;
use crate::services::kv::{KvCause, KvError};
use crate::services::locks::{Leaseholder, Ownership, Vacancy};
use crate::services::singletons::share::Share;

/// The rows of singletons, by name.
const SINGLETONS: &str = "synod/singletons/";
/// How long a node leaves the singleton to others after its instance has ended.
const RECLAIM_DELAY: Duration = Duration::from_secs(1);

/// Calls `run` each time this node becomes the owner, until the node shuts down. `run` returns once its instance has ended.
pub(super) async fn campaign(holder: &Arc<Leaseholder>, name: &str, mut run: impl AsyncFnMut(&Ownership)) {
    // The lease outlives the instance.
    let _shutdown_guard = holder.shutdown_guard();
    let Some(share) = Node::around(&holder.system).and_then(|node| Share::offer(&node)) else { return };
    let key = format!("{SINGLETONS}{name}");
    // After its own instance, a node does not wait for others to start.
    let mut known = None;
    loop {
        let claimed = tokio::select! {
            biased;
            () = holder.leaving() => return,
            claimed = holder.claim_in_turn(&key, async |vacancy| share.turn(known.unwrap_or(vacancy)).await) => claimed,
        };
        let (claim, permit) = match claimed {
            Ok(claimed) => claimed,
            Err(KvError { cause: KvCause::Stopped, .. }) => return,
            Err(error) => {
                let node = holder.system.name();
                tracing::error!(%node, name, %error, "the node is no candidate for the singleton");
                return;
            }
        };
        run(claim.ownership()).await;
        claim.release().await;
        drop(permit);
        known = Some(Vacancy::Left);
        tokio::select! {
            () = sleep(RECLAIM_DELAY) => {}
            () = holder.leaving() => return,
        }
    }
}
