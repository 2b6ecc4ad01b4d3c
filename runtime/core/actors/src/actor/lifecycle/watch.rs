//! Waiting for the end of an actor, here or elsewhere: told exactly once, and at once for the dead.
//!
//! A watch lives as long as its link, which outlives short breaks; it is entered anew on another link to the same incarnation. A member of
//! the cluster is awaited until a view no longer has it.

use std::sync::Arc;

use synod_protocols::Timestamp;
use synod_transport::{Lane, Role};
use synod_wire::error::Cause;
use synod_wire::{Head, decode, encode_body};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::actor::bond_table::HALVES_MAX;
use crate::actor::core::Core;
use crate::actor::interface::Interface;
use crate::actor::reference::ActorRef;
use crate::actor::registry::ActorWatcher;
use crate::actor::sending::route::linked;
use crate::actor::system::ActorSystem;
use crate::actor::target::Target;
use crate::actor::terminated::{CutOff, Reason, Terminated};
use crate::links::{Quarantine, Reachability, ReplyFuture, Session};

/// The longest word about an actor's end, in bytes.
const REASON_BYTES_MAX: usize = 256;

/// How many watchers an actor has at most for peers to add some.
const WATCHERS_MAX: usize = 1 << 16;

impl ActorSystem {
    /// Completes when the actor is no more: at once for one that is dead or was never there, else when it stops, has panicked too
    /// often, or its node is down (started again, shut down, or without a link for the idle timeout). A member of a cluster is down only
    /// when it has ended or the cluster removes it. An entity has no end.
    pub async fn watch<I: Interface>(&self, reference: &ActorRef<I>) -> Terminated {
        if reference.entity_name().is_some() {
            return std::future::pending().await;
        }
        end_of(&self.core, &reference.target(), CutOff::End).await
    }
}

/// How an actor ends, when it does. Who waits for nodes that are away says nothing of them, so that they are welcome again.
pub(crate) async fn end_of(core: &Core, target: &Target, cut_off: CutOff) -> Terminated {
    if target.node == *core.name() {
        watch_here(core, target).await
    } else {
        watch_there(core, target, cut_off).await
    }
}

async fn watch_here(core: &Core, target: &Target) -> Terminated {
    if target.incarnation != core.incarnation() {
        return Terminated { reason: Reason::NodeDown, incarnation: target.incarnation };
    }
    end_here(core, target.actor).await
}

/// How an actor of this process ends, whatever incarnation that takes meanwhile.
pub(crate) async fn end_here(core: &Core, actor: u64) -> Terminated {
    let terminated = |reason| Terminated { reason, incarnation: core.incarnation() };
    let (sender, end) = oneshot::channel();
    match core.registry.watch(actor, ActorWatcher::Local(sender), usize::MAX) {
        Ok(()) => end.await.unwrap_or(terminated(Reason::Stopped)),
        Err((_, reason)) => terminated(reason),
    }
}

/// Completes when the links are as `is_so` asks.
async fn until(core: &Core, is_so: impl Fn() -> bool) {
    loop {
        let changed = core.links.changed.notified();
        tokio::pin!(changed);
        // Registered before the look, so that a link that comes up in between is not missed.
        changed.as_mut().enable();
        if is_so() {
            return;
        }
        changed.await;
    }
}

/// Gives a node time that nobody here dials: it may be about to dial this one, and whom a watcher was told to be down is not talked with.
async fn appear(core: &Core, target: &Target) {
    let way = || core.links.way(&target.node, target.incarnation, Quarantine::Holds);
    // Who has not appeared by then is down.
    let _ =
        timeout(core.settings.limits.idle_timeout, until(core, || !matches!(way(), Reachability::Nowhere)))
            .await;
}

async fn watch_there(core: &Core, target: &Target, cut_off: CutOff) -> Terminated {
    tokio::select! {
        biased;
        () = core.links.view.until_removed(&target.node, target.incarnation) => {
            Terminated { reason: Reason::NodeDown, incarnation: target.incarnation }
        }
        end = watch_over_links(core, target, cut_off) => end,
    }
}

async fn watch_over_links(core: &Core, target: &Target, cut_off: CutOff) -> Terminated {
    appear(core, target).await;
    let is_member = || core.links.view.incarnation_of(&target.node) == Some(target.incarnation);
    let down = || {
        if cut_off == CutOff::End {
            core.quarantine(&target.node, target.incarnation);
        }
        Terminated { reason: Reason::NodeDown, incarnation: target.incarnation }
    };
    // A link may come yet, and who waits for it is told of each change: this does not turn in circles.
    let waits = || {
        let way = core.links.way(&target.node, target.incarnation, Quarantine::Holds);
        (cut_off == CutOff::Wait || is_member())
            && matches!(way, Reachability::Up(_) | Reachability::Expected)
    };
    loop {
        let lost = Terminated { reason: Reason::NodeDown, incarnation: target.incarnation };
        let wait_max = core.settings.limits.idle_timeout;
        let Ok(session) = linked(core, target, Quarantine::Holds, wait_max).await else {
            if waits() {
                continue;
            }
            return down();
        };
        let Some((waiting, _)) = ReplyFuture::enter(&session, Timestamp::NEVER) else {
            // The link has ended, and the table says so by now.
            continue;
        };
        let body = encode_body(&target.actor);
        let mut watching = WatchGuard { waiting, actor: target.actor };
        let head = Head::Watch(watching.waiting.correlation());
        if session.send_or_wait(Lane::Control, &head, body).await.is_err() {
            // The link is closed though the table does not say so yet.
            yield_now().await;
            continue;
        }
        match (&mut watching.waiting).await {
            Ok(body) => {
                let end = decode(&body, REASON_BYTES_MAX).unwrap_or(lost);
                if end.reason != Reason::NodeDown || !is_member() {
                    return end;
                }
                // The peer takes this node for dead and says so to its watchers. The next link may be another incarnation's.
                let present = || core.links.way(&target.node, target.incarnation, Quarantine::Spares);
                until(
                    core,
                    || !matches!(present(), Reachability::Up(found) if Arc::ptr_eq(&found, &session)),
                )
                .await;
            }
            Err(error) if error.cause == Cause::Denied => {
                return Terminated { reason: Reason::Denied, ..lost };
            }
            // The link has waited for the peer in vain.
            Err(_) if core.links.has_lapsed(&target.node, target.incarnation) => {
                if !waits() {
                    return down();
                }
            }
            // It ended otherwise: there may be another one.
            Err(_) => {}
        }
    }
}

/// Takes the watch back when nobody waits for it any longer.
struct WatchGuard {
    waiting: ReplyFuture,
    actor: u64,
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        if self.waiting.withdraw() {
            let body = encode_body(&self.actor);
            // A watch that cannot be taken back ends with its link or its actor.
            let _ = self.waiting.session().send(
                Lane::Control,
                &Head::Unwatch(self.waiting.correlation()),
                &mut |out| {
                    out.extend_from_slice(&body);
                    Ok(())
                },
            );
        }
    }
}

/// Enters a peer's watch; `false` when the body names no actor.
pub(crate) fn enter_watch(core: &Core, session: &Arc<Session>, correlation: u64, body: &[u8]) -> bool {
    let Ok(actor) = decode::<u64>(body, REASON_BYTES_MAX) else { return false };
    let watcher = ActorWatcher::Remote(session.clone(), correlation);
    let peer = session.peer();
    // Who is bound to an actor has to hear of its end, and the number of bonds has a bound of its own.
    let (bound, watches) = (core.bonds.joins(actor, peer), &session.shares.watches);
    let (share, watchers) =
        if bound { (HALVES_MAX, HALVES_MAX) } else { (core.settings.limits.peer_watches_max, WATCHERS_MAX) };
    let (hidden, has_room) = match core.registry.find(actor) {
        Ok(mailbox) => {
            let is_open = bound || mailbox.offer.interfaces.iter().any(|offered| offered.is_for(peer));
            (!is_open, watches.take(1, share))
        }
        Err(_) => {
            // Until it is told, which is at once.
            watches.add(1);
            (peer.role == Role::Client, true)
        }
    };
    if !has_room {
        core.limit_reached("watches");
        let refused = Terminated { reason: Reason::Denied, incarnation: core.incarnation() };
        core.send(
            session.clone(),
            Lane::Control,
            Head::Reply { correlation, stream: false },
            encode_body(&refused),
        );
        return true;
    }
    // Given back when the watcher is told, or takes the watch back.
    let entered =
        if hidden { Err((watcher, Reason::Denied)) } else { core.registry.watch(actor, watcher, watchers) };
    if let Err((watcher, reason)) = entered {
        if !hidden && reason == Reason::Denied {
            core.limit_reached("watches");
        }
        core.tell(watcher, Terminated { reason, incarnation: core.incarnation() });
    }
    true
}

/// Takes a peer's watch back; `false` when the body names no actor.
pub(crate) fn leave_watch(core: &Core, session: &Arc<Session>, correlation: u64, body: &[u8]) -> bool {
    let Ok(actor) = decode::<u64>(body, REASON_BYTES_MAX) else { return false };
    core.registry.unwatch_one(actor, session, correlation);
    true
}
