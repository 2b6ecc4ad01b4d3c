//! Warns of an actor that waits for itself, directly or through other actors of its node.
//!
//! It searches for a cycle only when a call ends without success. A call outside an `async fn` or a loader records nothing.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use synod_protocols::Timestamp;

use super::route::Destination;
use crate::actor::core::Core;
use crate::actor::entity_router::TRANSIENT;
use crate::error::AskError;
use crate::wait_graph::{RecordedWait, WaitTarget, Waiter};

type OpenSend<'a, R> = BoxFuture<'a, Result<R, AskError>>;

/// A call for which an actor or a loader waits. Dropping it before the call has succeeded starts the search.
pub(crate) struct ActorWait {
    core: Arc<Core>,
    message: &'static str,
    wait: Option<RecordedWait>,
}

impl ActorWait {
    /// `None` if this call cannot be part of a cycle.
    #[inline]
    pub(super) fn begin(to: &Destination, message: &'static str) -> Option<Box<Self>> {
        Self::record(Waiter::current()?, to, message)
    }

    /// Keeps the wait until `call` ends.
    pub(super) fn around<'a, R: 'a>(mut self: Box<Self>, call: OpenSend<'a, R>) -> OpenSend<'a, R> {
        Box::pin(call.inspect(move |result| {
            if result.is_ok() {
                self.wait = None;
            }
        }))
    }

    /// Counts a tell that waits for room in a mailbox as a wait.
    pub(crate) fn around_tell<'a>(
        to: &Destination,
        message: &'static str,
        tell: OpenSend<'a, ()>,
    ) -> OpenSend<'a, ()> {
        match Self::begin(to, message) {
            Some(wait) => wait.around(tell),
            None => tell,
        }
    }

    #[inline(never)]
    fn record(waiter: Arc<Waiter>, to: &Destination, message: &'static str) -> Option<Box<Self>> {
        let core = to.core().ok()?;
        let (node, _, actor) = to.names();
        let target = match (to.settled(), to.entity()) {
            (Some(local), _) => WaitTarget::Waiter(local.mailbox.signals.waiter()?),
            (None, Some(entity)) if entity.name.starts_with(TRANSIENT) => {
                WaitTarget::Entity(entity.name.clone())
            }
            (None, None) if node == core.name() => {
                WaitTarget::Waiter(core.registry.find(actor).ok()?.signals.waiter()?)
            }
            (None, _) => return None,
        };
        let wait = Some(waiter.wait_for(target, message)?);
        Some(Box::new(Self { core: core.clone(), message, wait }))
    }
}

impl Drop for ActorWait {
    fn drop(&mut self) {
        let Self { core, message, wait } = self;
        let Some(cycle) = wait.as_ref().and_then(|wait| wait.cycle(&core.entity_waiters)) else { return };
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
