//! The messages about bonds between nodes. Only an actor's own node may send them for that actor.
//!
//! Not what becomes of it.

use std::any::Any;

use actix::Message;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_transport::{Peer, PeerName};

use super::target::Target;
use super::terminated::CutOff;

/// Hold the half of the actor `here`, which is the receiver's, bound to the actor `there`, which is the sender's.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Bound")]
#[wire(id = "synod.bond.Bind")]
pub(crate) struct Bind {
    pub(crate) here: Party,
    pub(crate) there: Party,
    pub(crate) cut_off: CutOff,
}

/// Hold that half no longer.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "synod.bond.Loosen")]
pub(crate) struct Loosen {
    pub(crate) here: Party,
    pub(crate) there: Party,
}

/// What became of a half that was to be held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Wire, Serialize, Deserialize)]
pub(crate) enum Bound {
    /// It is held, since then or before.
    Held,
    /// Its actor has ended.
    Gone,
    /// The node holds as many as it may.
    Full,
}

/// An actor, whatever its interfaces.
#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Party {
    node: String,
    incarnation: u64,
    actor: u64,
}

impl Party {
    pub(crate) fn of(target: &Target) -> Self {
        Self { node: target.node.to_string(), incarnation: target.incarnation, actor: target.actor }
    }

    pub(crate) fn target(&self) -> Option<Target> {
        let node = PeerName::new(&self.node)?;
        Some(Target { node, incarnation: self.incarnation, actor: self.actor })
    }
}

/// Whether a peer may send this: in a word of bonds it speaks for an actor of its own. Any other message names nobody who sent it, which is
/// known when this is compiled.
pub(crate) fn is_genuine<M: 'static>(message: &M, peer: &Peer) -> bool {
    let message: &dyn Any = message;
    let binds = message.downcast_ref::<Bind>().map(|bind| &bind.there);
    let speaker = binds.or_else(|| message.downcast_ref::<Loosen>().map(|loosen| &loosen.there));
    speaker.is_none_or(|party| party.node == peer.name.as_str() && party.incarnation == peer.incarnation)
}
