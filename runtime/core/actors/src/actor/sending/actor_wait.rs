//! Warns of an actor that waits for itself, directly or through other actors of its node.
//!
//! It searches for a cycle only when a call ends without success. A call outside an `async fn` or a loader records nothing.

use std::sync::Arc;

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use synod_protocols::Timestamp;
use synod_wire::error::AskError;

use super::route::Destination;
use crate::actor::core::Core;
use crate::actor::entity_router::TRANSIENT;
use crate::wait_graph::{RecordedWait, WaitTarget, Waiter};

type PendingTell<'a> = BoxFuture<'a, Result<(), AskError>>;

/// A call for which an actor or a loader waits. Dropping it before the call has succeeded starts the search.
pub(crate) struct ActorWait {
    core: Arc<Core>,
    wait: Option<RecordedWait>,
}

impl ActorWait {
    /// `None` if this call cannot be part of a cycle. Call it after [`Destination::local`], which finds the mailbox.
    #[inline]
    pub(super) fn begin(to: &Destination, message: &'static str) -> Option<Self> {
        Self::record(Waiter::current()?, to, message)
    }

    /// Ends the wait without a search.
    pub(super) fn succeed(mut self) {
        drop(self.wait.take());
    }

    /// Counts a tell that waits for room in a mailbox as a wait.
    pub(crate) fn around_tell<'a>(
        to: &Destination,
        message: &'static str,
        tell: PendingTell<'a>,
    ) -> PendingTell<'a> {
        match Self::begin(to, message) {
            Some(wait) => Box::pin(tell.map_ok(move |()| wait.succeed())),
            None => tell,
        }
    }

    #[inline(never)]
    fn record(waiter: Arc<Waiter>, to: &Destination, message: &'static str) -> Option<Self> {
        let core = to.core().ok()?;
        let target = match (to.settled(), to.entity()) {
            (Some(local), _) => WaitTarget::Waiter(local.mailbox.signals.waiter()?),
            (None, Some(entity)) if entity.name.starts_with(TRANSIENT) => {
                WaitTarget::Entity(entity.name.clone())
            }
            (None, _) => return None,
        };
        let wait = Some(waiter.wait_for(target, message)?);
        Some(Self { core: core.clone(), wait })
    }
}

impl Drop for ActorWait {
    fn drop(&mut self) {
        let Self { core, wait: Some(wait) } = self else { return };
        let Some(cycle) = wait.cycle(&core.entity_waiters) else { return };
        let message = wait.subject();
        // Each cycle is logged once. That needs no clock, which has stopped when a simulation drops its actors.
        if core.warnings.lock().is_new(message, &cycle, Timestamp(0)) {
            tracing::warn!(
                node = %core.name(), cycle,
                "an actor waits for itself, because it handles no message during an `async fn`: \
                 call its own method directly, use `tell`, or return a `ResponseFuture`"
            );
        }
    }
}
