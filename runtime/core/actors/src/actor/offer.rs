//! The interfaces that an actor offers, their callers, and the limits of its mailbox.
//!
//! Not what it does with a message, which only its dispatch entries know.

use std::any::{Any, TypeId};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_transport::{Peer, Role};
use synod_wire::error::AskError;
use synod_wire::{INITIAL_BYTES, JsonAnswer, Load, LostArgument, MessageSource, is_map};

use super::call_rules::{CallEffect, CallRefusal, CallRules, RuledMessage};
use super::policy::Callers;
use crate::links::Quarantine;

/// What every actor of one type offers.
pub struct Offer {
    /// The Rust type, for operators.
    pub type_name: &'static str,
    pub(crate) interfaces: Vec<Offered>,
    pub(crate) limits: MailboxLimits,
    /// Whether its actors do the program's work. They stop first, and the node waits for their open answers.
    pub is_of_the_program: bool,
}

/// An interface of an actor.
pub(crate) struct Offered {
    /// Our type of the interface.
    pub(crate) key: TypeId,
    pub(crate) name: &'static str,
    pub(crate) quarantine: Quarantine,
    /// The interface's number on this node.
    pub(crate) number: u16,
    /// Whether identities that are no members may call it.
    pub(crate) clients: bool,
    /// The window that its manifest announces, in messages; it only becomes smaller.
    pub(crate) window: Arc<AtomicU32>,
    /// Who may, if not everybody.
    pub(crate) callers: Option<Callers>,
    /// The id of each message, and how a caller on this node asks without its type.
    pub(crate) named_asks: Vec<UntypedEntry>,
}

#[derive(Clone)]
pub(crate) struct UntypedEntry {
    pub(crate) id: &'static str,
    pub(crate) ask: EncodedAsk,
    /// `None` for the node's own messages, which no route reaches.
    pub(crate) ruled: Option<RuledMessage>,
}

/// Decodes one type of message, asks an actor of this node, and encodes the answer.
pub(crate) type EncodedAsk = fn(EncodedCall) -> BoxFuture<'static, Result<Bytes, AskError>>;

/// An encoded message for an actor of this node.
pub(crate) struct EncodedCall {
    /// A `Destination`. That type depends on this file.
    pub(crate) to: Arc<dyn Any + Send + Sync>,
    /// The interface's position among the actor's.
    pub(crate) interface: u16,
    /// The message's position in the interface.
    pub(crate) message: u16,
    pub(crate) body: Bytes,
    pub(crate) limit: Duration,
    pub(crate) json_answer: Option<JsonAnswer>,
    pub(crate) restriction: Option<CallEffect>,
}

impl Offer {
    pub(crate) fn new(interfaces: Vec<Offered>, limits: MailboxLimits) -> Self {
        // The host of transient entities holds messages that were accepted for them. Programs serve health checks.
        let is_of_the_program = interfaces.iter().all(|it| {
            !is_of_the_node(it.name) || matches!(it.name, "synod.transient" | "synod.registry.health")
        });
        Self { type_name: "", interfaces, limits, is_of_the_program }
    }

    /// Fails if the current request must not send the message with this id. Gives the effect that its handler inherits.
    pub(crate) fn check_rules(&self, id: &str) -> Result<Option<CallEffect>, AskError> {
        let Some(inherited) = CallRules::inherited() else { return Ok(None) };
        let Some(rules) = CallRules::of_reader() else { return Ok(Some(inherited)) };
        let is_refused = |it: &UntypedEntry| it.id == id && rules.refuses(it.ruled.as_ref());
        if self.interfaces.iter().any(|it| it.named_asks.iter().any(is_refused)) {
            return Err(CallRefusal::of_write().reported());
        }
        Ok(Some(rules.effect))
    }

    /// Fails if the message with this id would run without one of the arguments in `body`. The node's own messages follow serde.
    pub fn check_parameters(&self, id: &str, body: &[u8], source: MessageSource) -> Result<(), LostArgument> {
        // Peers with the same types send no names.
        if !is_map(body) {
            return Ok(());
        }
        let entry = self.interfaces.iter().flat_map(|it| &it.named_asks).find(|it| it.id == id);
        entry.and_then(|it| it.ruled.as_ref()).map_or(Ok(()), |it| it.check_parameters(body, source))
    }

    /// The position of an interface among those of the actor.
    pub(crate) fn position(&self, key: TypeId) -> Option<u16> {
        self.interfaces.iter().position(|offered| offered.key == key).map(|position| position as u16)
    }

    /// Whether it is one of the node's own actors, which serve other nodes.
    pub(crate) fn is_of_the_node(&self) -> bool {
        self.interfaces.iter().any(|offered| is_of_the_node(offered.name))
    }

    /// The smallest window that a manifest can have announced to a peer.
    pub(crate) fn announced_window(&self) -> Load {
        let windows = self.interfaces.iter().map(|offered| offered.window.load(Ordering::Relaxed));
        Load::window(windows.min().unwrap_or(1), INITIAL_BYTES)
    }

    /// What quarantine means to the actor's messages.
    pub(crate) fn quarantine(&self) -> Quarantine {
        let is_spared = |offered: &Offered| offered.quarantine == Quarantine::Spares;
        if self.interfaces.iter().all(is_spared) { Quarantine::Spares } else { Quarantine::Holds }
    }
}

impl UntypedEntry {
    /// Notes what the actor declares about the message. If it lists any reads, all other messages write.
    pub(crate) fn with_declarations(
        &self,
        [listed, reading, mutating]: [&[&str]; 3],
        removed: &'static [&'static str],
    ) -> Self {
        let is_reading = listed.contains(&self.id) || reading.contains(&self.id);
        let is_undeclared = !is_reading && listed.is_empty() && !mutating.contains(&self.id);
        let ruled = self.ruled.clone().map(|it| RuledMessage { is_reading, is_undeclared, removed, ..it });
        Self { ruled, ..*self }
    }
}

impl Offered {
    /// Whether a peer may call it.
    pub(crate) fn is_for(&self, peer: &Peer) -> bool {
        let role = match peer.role {
            Role::Member => true,
            Role::Client => self.clients,
        };
        role && self.callers.as_ref().is_none_or(|callers| callers.admit(peer))
    }
}

/// How much a mailbox holds.
#[derive(Clone, Copy)]
pub(crate) struct MailboxLimits {
    pub(crate) messages: usize,
    /// Of frames; a local message has the size of its type.
    pub(crate) bytes: usize,
}

impl MailboxLimits {
    /// The window of a peer that has the mailbox for itself.
    pub(crate) fn window(self) -> Load {
        // Far from where sums of loads would end.
        Load::window(u32::try_from(self.messages).unwrap_or(u32::MAX).min(1 << 30), self.bytes)
    }
}

/// Whether an interface is one by which nodes serve each other.
pub(crate) const fn is_of_the_node(interface: &str) -> bool {
    matches!(interface.as_bytes().first_chunk::<6>(), Some(b"synod."))
}
