//! Fails requests whose deadline has passed, and gives up large messages that do not come: one task for a node, its actors and all of its
//! links, one timer for all of them.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::timeout;

use super::large_messages::give_up;
use crate::actor::Core;

/// How much later than its deadline a request may fail: all that are due within it fail together.
const RESOLUTION: Duration = Duration::from_millis(4);

/// Runs for as long as the actor system is there.
pub(crate) async fn sweep(core: Weak<Core>) {
    while let Some(strong) = core.upgrade() {
        let sooner = strong.sooner.clone();
        let now = strong.now();
        let silence = strong.settings.limits.bulk_patience;
        for session in strong.link_deadlines.take_due(now).iter().filter_map(|peer| strong.links.of(peer)) {
            if session.pending.due().is_some_and(|due| due <= now) {
                session.pending.expire(now);
            }
            give_up(&strong, &session, now);
            if let Some(due) = session.pending.due().into_iter().chain(session.arrivals.due(silence)).min() {
                strong.link_deadlines.enter(due, &session.peer().name);
            }
        }
        strong.ask_deadlines.expire(now);
        let due = strong.link_deadlines.due().into_iter().chain(strong.ask_deadlines.due()).min();
        drop(strong);
        match due {
            None => sooner.notified().await,
            // Whether the time has come or an earlier deadline, the next round looks again.
            Some(due) => drop(timeout(due.since(now) + RESOLUTION, sooner.notified()).await),
        }
    }
}
