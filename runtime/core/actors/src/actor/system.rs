//! [`ActorSystem`]: the handle through which one node or client hosts actors and reaches those of others.
//!
//! A value; a hundred of them live in one process. What a node is beyond its actors stands elsewhere.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::small_code::CollectMap;
use synod_telemetry::{Metrics, TraceSampler};
use synod_transport::{Address, PeerName, Role, Transport};
use synod_wire::error::AskError;

use super::core::Core;
use super::dead_letter::DeadLetter;
use super::entity_router::EntityEnvelope;
use super::interface::Interface;
use super::link_courier::LinkCourier;
use super::mailbox::queue::Mailbox;
use super::reference::ActorRef;
use super::terminated::Reason;
use crate::env::Env;
use crate::links::{Courier, FormatLevel};
use crate::retry::{Backoff, Pauses};

/// The actors of one node or client. Clones are the same system.
#[derive(Clone)]
pub struct ActorSystem {
    #[doc(hidden)]
    pub core: Arc<Core>,
}

impl ActorSystem {
    #[doc(hidden)]
    pub fn around(core: Arc<Core>) -> Self {
        Self { core }
    }

    /// This node's name.
    #[must_use]
    pub fn name(&self) -> &PeerName {
        self.core.name()
    }

    /// Whether this is a node or a client.
    #[must_use]
    pub fn role(&self) -> Role {
        self.core.settings.role
    }

    /// This process start, or a later incarnation that the process has taken since.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.core.incarnation()
    }

    /// The pauses of one loop, with jitter of its own.
    #[doc(hidden)]
    pub fn pauses(&self, backoff: Backoff) -> Pauses {
        backoff.pauses(self.core.jitter_seed.fetch_add(1, Ordering::Relaxed))
    }

    /// Clock, spawner, seed, network and disk.
    #[must_use]
    pub fn env(&self) -> &Env {
        &self.core.settings.env
    }

    /// Where this system counts.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.core.settings.metrics
    }

    /// Begins to trace requests from outside the cluster. Only the first call counts.
    #[doc(hidden)]
    pub fn sample_traces(&self, sampler: TraceSampler) {
        self.core.trace_sampler.get_or_init(|| sampler);
    }

    /// `None` unless this node exports traces.
    #[doc(hidden)]
    #[must_use]
    pub fn trace_sampler(&self) -> Option<&TraceSampler> {
        self.core.trace_sampler.get()
    }

    /// The network.
    #[must_use]
    pub fn transport(&self) -> &Arc<dyn Transport> {
        self.core.links.transport().expect("attached at the start")
    }

    /// The way of protocol machines over this system's links.
    #[must_use]
    pub fn courier(&self) -> Arc<dyn Courier> {
        Arc::new(LinkCourier::of(&self.core))
    }

    /// The members to which a link is up, by name.
    #[must_use]
    pub fn members(&self) -> Vec<PeerName> {
        self.core.links.members().iter().map(|session| session.peer().name.clone()).collect()
    }

    /// The members that this node dials or is linked to, with the round-trip time of each connection that is up.
    #[doc(hidden)]
    #[must_use]
    pub fn round_trips(&self) -> BTreeMap<PeerName, Option<Duration>> {
        let links = &self.core.links;
        let mut all = links.peers().into_keys().map(|name| (name, None)).collect_map();
        for session in links.members() {
            all.insert(session.peer().name.clone(), Some(session.link().round_trip()));
        }
        all
    }

    /// The peers of which a watcher here was told that they are down and that have not started again, by name and incarnation. Actors of
    /// this node and of theirs do not talk; protocols do.
    #[must_use]
    pub fn quarantined(&self) -> Vec<(PeerName, u64)> {
        self.core.links.quarantined()
    }

    /// Takes the present members of the cluster, each with its incarnation. From the first view on, a lost link ends no member for its
    /// watchers. A view without an incarnation that was a member does, at once, and its actors are not talked with.
    #[doc(hidden)]
    pub fn set_members(&self, members: BTreeMap<PeerName, u64>) {
        let links = &self.core.links;
        // First, so that no message of such an actor follows the word of its end.
        for (name, incarnation) in links.view.removed_by(&members) {
            if name != *self.name() {
                self.core.quarantine(&name, incarnation);
            }
        }
        links.view.replace(members);
        // Some of them may be awaited only now.
        links.changed.notify_waiters();
    }

    /// Keeps a link to one more peer.
    pub fn connect(&self, address: Address) {
        self.core.links.connect(address);
    }

    /// The reference as this node uses it: one that was decoded elsewhere than for an actor or an asker belongs to no node.
    #[must_use]
    pub fn bind<I: Interface>(&self, reference: &ActorRef<I>) -> ActorRef<I> {
        match reference.entity_name() {
            Some(entity) => ActorRef::entity(entity.clone(), Some(self.core.clone())),
            None => ActorRef::new(reference.target(), Some(self.core.clone())),
        }
    }

    /// Tells the sender of a letter to an entity what became of it. A failure that nobody waits for is a dead letter.
    #[doc(hidden)]
    pub fn finish_envelope(&self, envelope: EntityEnvelope, answer: Result<Bytes, AskError>) {
        self.core.outcomes.entities.count_call(answer.as_ref().err().map(|error| error.cause));
        if let (Some(effect), Err(error)) = (envelope.effect, &answer) {
            effect.fail(error.outcome);
        }
        let answer = match envelope.tell {
            Some(tell) => tell.finish(answer),
            None => answer,
        };
        match (envelope.answer, answer) {
            // The sender may have given up.
            (Some(waiting), answer) => drop(waiting.send(answer)),
            (None, Ok(_)) => {}
            (None, Err(error)) => {
                let (node, message) = (self.name().clone(), envelope.id.to_owned());
                self.core.dead_letter(DeadLetter {
                    node,
                    actor: 0,
                    message,
                    error,
                    body: Some(envelope.body),
                });
            }
        }
    }

    /// Asks an actor of this node to stop; `false` when it is none, or has stopped. Its queued messages fail, unlike with [`drain`](Self::drain).
    #[must_use = "an actor of another node is not stopped"]
    pub fn stop<I: Interface>(&self, reference: &ActorRef<I>) -> bool {
        self.mailbox_of(reference).map(|mailbox| mailbox.stop(Reason::Stopped)).is_some()
    }

    /// Ends an actor of this node without asking it, in the middle of what it waits for; `false` when it is none, or has stopped.
    #[must_use = "an actor of another node is not ended"]
    pub fn kill<I: Interface>(&self, reference: &ActorRef<I>) -> bool {
        self.mailbox_of(reference).map(|mailbox| mailbox.kill(Reason::Killed)).is_some()
    }

    /// Gives actors something to find through their scope, once: a second call changes nothing. It is found for as long as its
    /// owner keeps it.
    pub fn attach<T: Any + Send + Sync>(&self, extension: &Arc<T>) {
        let found: Weak<T> = Arc::downgrade(extension);
        // What was attached first has been found already.
        let _ = self.core.attached.set(found);
    }

    /// What was attached, if it is of this type and still there.
    #[must_use]
    pub fn attached<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.core.attached.get()?.upgrade()?.downcast::<T>().ok()
    }

    /// The mailbox of a living actor of this node.
    #[doc(hidden)]
    pub fn mailbox_of<I: Interface>(&self, reference: &ActorRef<I>) -> Option<Arc<Mailbox>> {
        let target = reference.target();
        self.core.registry.find(target.actor).ok().filter(|_| target.is_of(self.name(), self.incarnation()))
    }

    pub(crate) fn next_place(&self) -> usize {
        self.core.turn.fetch_add(1, Ordering::Relaxed)
    }

    /// Whether this node must acknowledge no write. One atomic read.
    #[doc(hidden)]
    #[must_use]
    pub fn is_closed_for_writes(&self) -> bool {
        self.core.greetings.is_closed()
    }

    /// Whether this node may write the formats of level 5, which release 0.4.0 does not read. One atomic read.
    #[doc(hidden)]
    pub fn may_write_level_5(&self) -> bool {
        self.core.greetings.level() >= FormatLevel(5)
    }
}
