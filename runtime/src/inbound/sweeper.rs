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
        let links = strong.links.all();
        for session in &links {
            if session.pending.due().is_some_and(|due| due <= now) {
                session.pending.expire(now);
            }
            give_up(&strong, session, now);
        }
        strong.ask_deadlines.expire(now);
        let silence = strong.settings.limits.bulk_patience;
        let due = links.iter().flat_map(|session| [session.pending.due(), session.arrivals.due(silence)]);
        let due = due.flatten().chain(strong.ask_deadlines.due()).min();
        drop((links, strong));
        match due {
            None => sooner.notified().await,
            // Whether the time has come or an earlier deadline, the next round looks at all of them.
            Some(due) => drop(timeout(due.since(now) + RESOLUTION, sooner.notified()).await),
        }
    }
}
