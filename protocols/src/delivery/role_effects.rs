//! The ordered effects of a producer or consumer, independent of the machine that holds it.

use crate::delivery::message::{Event, Message, Reply};
use crate::delivery::numbers::Sequence;
use crate::delivery::record::Record;
use crate::types::{NodeId, Token};

/// One thing to be done.
#[derive(Debug)]
pub(super) enum RoleEffect {
    /// Say something. At once: what is delivered is on the disk, if it is to be there, and nothing else promises anything about it.
    Send(NodeId, Message),
    /// Answer a command: once all records before it are on the disk if the answer is about them, else at once.
    Reply(Token, Reply),
    /// Tell this node, at once.
    Emit(Event),
    /// Write. Then all messages up to this one are on the disk, if it says of any.
    Keep(Record, Option<Sequence>),
    /// Forget the messages up to this one.
    Forget(Sequence),
    /// A rare path was taken.
    Reached(&'static str),
}

/// Things to be done.
#[derive(Debug, Default)]
pub(super) struct RoleEffects(pub(super) Vec<RoleEffect>);

impl RoleEffects {
    /// Says something.
    pub(super) fn send(&mut self, to: NodeId, message: Message) {
        self.0.push(RoleEffect::Send(to, message));
    }

    /// Answers a command.
    pub(super) fn reply(&mut self, token: Token, reply: Reply) {
        self.0.push(RoleEffect::Reply(token, reply));
    }

    /// Tells this node.
    pub(super) fn emit(&mut self, event: Event) {
        self.0.push(RoleEffect::Emit(event));
    }

    /// Says that a rare path was taken.
    pub(super) fn reached(&mut self, path: &'static str) {
        self.0.push(RoleEffect::Reached(path));
    }
}
