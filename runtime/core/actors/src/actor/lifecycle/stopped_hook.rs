//! Calls `stopped` on a failed actor before its restart.
//!
//! `stopping` is not called. A failed actor cannot refuse, and must not save a state that is half changed.

use actix::dev::ContextFut;
use actix::{ActorContext, ActorState, Context};

use crate::actor::interface::Remote;
use crate::actor_instances::with_successor;

/// Drops the actor's futures and calls the hook, unless the actor has stopped already.
pub(super) fn call_stopped<A: Remote>(failed: &mut ContextFut<A, Context<A>>) {
    if !A::HAS_DERIVED_SUPERVISED || failed.ctx().state() == ActorState::Stopped {
        return;
    }
    let hook: fn(&mut A, &mut Context<A>) = |actor, context| {
        context.terminate();
        // In the real context, a cancelled handle would cancel the successor's future with the same number.
        let mut detached = Context::new();
        detached.terminate();
        actor.stopped(&mut detached);
    };
    // actix lends the actor only to `restarting`, whose derived form calls this hook.
    with_successor(hook, || failed.restart());
}
