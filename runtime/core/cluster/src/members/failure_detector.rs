//! [`FailureDetector`]: which members this node trusts, by its own probes and the agreed view.
//!
//! It is eventually perfect (Chandra and Toueg, 1996): a suspicion can be wrong, and is then withdrawn.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use parking_lot::Mutex;
use synod_transport::PeerName;
use tokio::time::Instant;

use crate::members::view::{MemberState, View};

/// A node's opinion of which members run. Nodes can disagree, so never use it as a lock. Clones are the same.
#[derive(Clone, Debug)]
pub struct FailureDetector(Arc<Mutex<State>>);

/// A change of this node's opinion of a member.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
#[non_exhaustive]
pub enum TrustChange {
    /// The member does not answer, restarts or has left. It may only be slow or cut off.
    Suspect(PeerName),
    /// The member has joined, or answers again.
    Trust(PeerName),
}

#[derive(Debug, Default)]
struct State {
    trusted: BTreeSet<PeerName>,
    /// The members that are unreachable, down or removed, and since when.
    silent: Vec<(PeerName, Instant)>,
    subscribers: Vec<Recipient<TrustChange>>,
}

impl FailureDetector {
    /// Whether `node` is a member that runs, as far as this node can tell.
    #[must_use]
    pub fn trusts(&self, node: &str) -> bool {
        PeerName::new(node).is_some_and(|node| self.0.lock().trusted.contains(&node))
    }

    /// All such members, including this node. The others appear once it has a view of its cluster.
    #[must_use]
    pub fn trusted(&self) -> BTreeSet<PeerName> {
        self.0.lock().trusted.clone()
    }

    /// Sends `Trust` for each trusted member, and then each change in order, until the actor or the node stops.
    ///
    /// An actor that subscribes again, as after a restart, gets the trusted members again and each change once.
    pub fn subscribe(&self, actor: Recipient<TrustChange>) {
        let mut state = self.0.lock();
        state.trusted.iter().for_each(|node| actor.do_send(TrustChange::Trust(node.clone())));
        state.subscribers.retain(|other| other.connected() && *other != actor);
        state.subscribers.push(actor);
    }

    pub(crate) fn new() -> Self {
        Self(Arc::default())
    }

    /// Whether a member has been unreachable, down or removed for this long.
    #[doc(hidden)]
    pub fn is_silent_for(&self, node: &str, time: Duration) -> bool {
        self.0.lock().silent.iter().any(|(name, since)| name.as_str() == node && since.elapsed() >= time)
    }

    /// Takes the view, and the members that this node's probes do not reach.
    pub(crate) fn update(&self, own: &PeerName, view: &View, unreachable: &BTreeSet<PeerName>) {
        let admitted = view.present().filter(|(_, member)| member.state != MemberState::Joining);
        let trusted = admitted.map(|(name, _)| name).filter(|name| !unreachable.contains(name));
        // The others may take this node for dead, but it must not clean up after itself.
        let trusted = trusted.chain([own]);
        let mut state = self.0.lock();
        let earlier = std::mem::take(&mut state.silent);
        for (name, member) in &view.members {
            if name != own && (!member.state.is_present() || unreachable.contains(name)) {
                let since = earlier.iter().find(|it| it.0 == *name).map_or_else(Instant::now, |it| it.1);
                state.silent.push((name.clone(), since));
            }
        }
        let before = std::mem::replace(&mut state.trusted, trusted.cloned().collect());
        let suspected = before.difference(&state.trusted).cloned().map(TrustChange::Suspect);
        for change in suspected.chain(state.trusted.difference(&before).cloned().map(TrustChange::Trust)) {
            state.subscribers.iter().for_each(|actor| actor.do_send(change.clone()));
        }
    }

    /// Releases the subscribers, because a recipient keeps a plain actix actor alive.
    pub(crate) fn end(&self) {
        *self.0.lock() = State::default();
    }
}
