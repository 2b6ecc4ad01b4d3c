//! The states of a supervised actor.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::Sleep;

use super::child_shutdown::ChildShutdown;
use crate::actor::terminated::Reason;

/// What the actor is at.
pub(super) enum Phase {
    Running,
    /// It does nothing any more, and its children are stopped.
    Parting(Box<StoppingChildren>),
    /// It has fallen, for this reason, and waits to be started again, if it has to wait.
    Resting(Reason, Option<Pin<Box<Sleep>>>),
}

/// The end of an actor's children, and what comes after it.
pub(super) struct StoppingChildren {
    pub(super) next: Next,
    pub(super) shutdown: ChildShutdown,
}

/// What becomes of an actor without children.
#[derive(Clone, Copy)]
pub(super) enum Next {
    /// It fell for this reason, and is started again after this wait.
    Restart(Reason, Duration),
    End(Reason),
    /// It ends for this reason, and takes its parent along.
    Escalation(Reason),
}
