//! Competes for the row of a singleton, and runs its instance while this node owns the row.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::retry::Backoff;
use synod_macros::boxed;
use synod_wire::address::stable_hash;
use tokio::time::{Instant, sleep};

use crate::kv::{KvCause, KvError};
use crate::locks::{Leaseholder, Ownership, Vacancy};
use crate::node::Node;
use crate::singletons::health::SingletonHealth;
use crate::singletons::share::Share;

/// The rows of singletons, by name.
const SINGLETONS: &str = "synod/singletons/";
/// How long a node leaves the singleton to others after its instance has ended.
const RECLAIM_DELAY: Duration = Duration::from_secs(1);
/// The same after failures. Other candidates do not wait, because the cause may be this node.
const BACKOFF: Backoff = Backoff::between(RECLAIM_DELAY, Duration::from_secs(120));

/// How an instance ended.
pub(crate) enum InstanceEnd {
    Orderly,
    Failed,
}

/// Completes when the instance on this node is to end, because the node shuts down or gets fenced.
#[boxed]
pub(crate) async fn until_resigning(holder: &Leaseholder) {
    let Some(share) = Node::around(&holder.system).and_then(|node| node.service::<Share>()) else { return };
    tokio::select! {
        biased;
        () = holder.leaving() => {}
        () = share.until_fenced() => {}
    }
}

/// Calls `run` each time this node becomes the owner, until the node shuts down. `run` returns once its instance has ended.
pub(crate) async fn campaign(
    holder: &Arc<Leaseholder>,
    health: &SingletonHealth,
    mut run: impl AsyncFnMut(&Ownership) -> InstanceEnd,
) {
    // The lease outlives the instance.
    let _shutdown_guard = holder.shutdown_guard();
    let Some(share) = Node::around(&holder.system).and_then(|node| Share::offer(&node)) else { return };
    let name = health.name.as_str();
    let mut pauses = BACKOFF.pauses(holder.system.env().seed ^ stable_hash(name.as_bytes()));
    let key = format!("{SINGLETONS}{name}");
    // After its own instance, a node does not wait for others to start.
    let mut known = None;
    loop {
        let claimed = tokio::select! {
            biased;
            () = holder.leaving() => return,
            _ = holder.system.core.shutdown.closed.wait() => return,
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
        let began = Instant::now();
        let end = run(claim.ownership()).await;
        if matches!(end, InstanceEnd::Orderly) || began.elapsed() >= BACKOFF.calm {
            pauses.reset();
        }
        let delay = match end {
            InstanceEnd::Orderly => RECLAIM_DELAY,
            InstanceEnd::Failed => {
                health.note_failure();
                pauses.take()
            }
        };
        health.note_end(delay);
        claim.release().await;
        drop(permit);
        known = Some(Vacancy::Left);
        tokio::select! {
            () = sleep(delay) => {}
            () = holder.leaving() => return,
        }
    }
}
