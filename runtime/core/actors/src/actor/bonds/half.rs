//! The task of one half of a bond: waits for the end of the other actor, and passes it on to the local one.
//!
//! Built on watches: a half says nothing to anybody.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::actor::bond_messages::Bound;
use crate::actor::bond_table::{Half, HalfInsertion, HalfRequester};
use crate::actor::core::Core;
use crate::actor::lifecycle::watch::{end_here, end_of};
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::registry::ActorWatcher;
use crate::actor::target::Target;
use crate::actor::terminated::{BondEnded, CutOff, Reason, Terminated};
use crate::links::{Quarantine, Reachability};

/// How long a watch rests that was refused.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The half of an actor of this process.
pub(crate) fn half_of(core: &Core, own: u64, other: &Target) -> Half {
    let is_own = other.is_of(core.name(), core.incarnation());
    let incarnation = if is_own { Half::OWN } else { other.incarnation };
    Half { own, other: Target { incarnation, ..other.clone() } }
}

/// Whether the other actor is of this process, too.
pub(crate) fn is_within(core: &Core, half: &Half) -> bool {
    half.other.is_of(core.name(), Half::OWN)
}

/// The other actor as it is known at present.
pub(crate) fn other_of(core: &Core, half: &Half) -> Target {
    let incarnation = if is_within(core, half) { core.incarnation() } else { half.other.incarnation };
    Target { incarnation, ..half.other.clone() }
}

/// Holds the half of an actor of this node.
pub(crate) fn hold(core: &Arc<Core>, half: Half, cut_off: CutOff, wish: HalfRequester) -> Bound {
    let mut loosened = match core.bonds.enter(&half, wish) {
        HalfInsertion::Fresh(loosened) => loosened,
        HalfInsertion::Known => return Bound::Held,
        HalfInsertion::Full => return Bound::Full,
    };
    let (told, own_end) = oneshot::channel();
    if core.registry.watch(half.own, ActorWatcher::Local(told), usize::MAX).is_err() {
        core.bonds.leave(&half);
        return Bound::Gone;
    }
    let (held, since) = (core.clone(), core.incarnation());
    core.run(0, async move {
        let end = tokio::select! {
            biased;
            // Whoever loosened it has taken it out, and may have bound the two again.
            _ = &mut loosened => return,
            _ = own_end => None,
            end = end_of_other(&held, &half, cut_off, since) => Some(end),
        };
        let mailbox = held.registry.find(half.own).ok();
        held.bonds.end(&half, &mut loosened, || {
            if let (Some(end), Some(mailbox)) = (end, mailbox) {
                pass_on(&mailbox, other_of(&held, &half).ended(end));
            }
        });
    });
    Bound::Held
}

/// Tells an actor of the other one's end. One that does not listen ends too, unless that end was orderly.
pub(super) fn pass_on(mailbox: &Mailbox, ended: BondEnded) {
    if let Err(ended) = mailbox.signals.tell(ended)
        && !ended.terminated.reason.is_orderly()
    {
        mailbox.kill(Reason::Bonded);
    }
}

/// How the other actor ends, when it does. For one of another node this process ends when it takes another incarnation, and the bond
/// with it.
async fn end_of_other(core: &Core, half: &Half, cut_off: CutOff, since: u64) -> Terminated {
    if is_within(core, half) {
        return end_here(core, half.other.actor).await;
    }
    tokio::select! {
        biased;
        () = core.present.until_after(since) => {
            Terminated { reason: Reason::NodeDown, incarnation: half.other.incarnation }
        }
        end = end_there(core, &half.other, cut_off) => end,
    }
}

/// That the other actor's node refuses the watch is no end: it may not have heard of the bond yet.
async fn end_there(core: &Core, other: &Target, cut_off: CutOff) -> Terminated {
    loop {
        let end = end_of(core, other, cut_off).await;
        if end.reason != Reason::Denied {
            return end;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Whether the process of an actor of another node is known to be over.
pub(crate) fn is_over(core: &Core, other: &Target) -> bool {
    match core.links.way(&other.node, other.incarnation, Quarantine::Holds) {
        Reachability::Stale | Reachability::Quarantined | Reachability::Departed => true,
        Reachability::Up(_) | Reachability::Expected | Reachability::Nowhere => false,
    }
}
