//! [`Instance`]: the actor of a singleton while it lives on this node.

use std::time::Duration;

use synod_actors::actor::{ActorWatcher, Reason, Scope, Terminated};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::locks::Ownership;

/// A living actor, whatever its type.
pub(super) struct Instance {
    pub(super) scope: Scope,
    /// `None` when it has ended.
    ended: Option<oneshot::Receiver<Terminated>>,
    /// Whether it has ended by a panic of its own, a child or a bonded actor.
    pub(super) has_failed: bool,
}

impl Instance {
    pub(super) fn new(scope: Scope) -> Self {
        let (watcher, ended) = oneshot::channel();
        // If the actor has ended already, the watcher is dropped, and `ended` completes.
        let _ =
            scope.system.core.registry.watch(scope.mailbox.actor, ActorWatcher::Local(watcher), usize::MAX);
        Self { scope, ended: Some(ended), has_failed: false }
    }

    /// Completes when the actor has ended.
    pub(super) async fn ended(&mut self) {
        if let Some(ended) = &mut self.ended {
            // A watcher that is dropped says the same.
            let reason = ended.await.map(|it| it.reason);
            self.has_failed = matches!(reason, Ok(Reason::Panicked | Reason::Escalated | Reason::Bonded));
            self.ended = None;
        }
    }

    /// Asks the actor to stop, and kills it after `time_limit`, or `last` after its node lost the singleton.
    ///
    /// A handler that does not return is not interrupted.
    pub(super) async fn end(mut self, ownership: &Ownership, time_limit: Duration, last: Duration) {
        self.scope.mailbox.stop(Reason::Stopped);
        let lost = async {
            ownership.lost().await;
            // After a suspend that time is over, and the next instance may run.
            let left = last.saturating_sub(ownership.overdue());
            if !left.is_zero() {
                sleep(left).await;
            }
        };
        tokio::select! {
            biased;
            () = self.ended() => return,
            () = sleep(time_limit) => {}
            () = lost => {}
        }
        self.scope.mailbox.kill(Reason::Killed);
        self.ended().await;
    }
}
