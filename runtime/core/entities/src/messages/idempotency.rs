//! A message with an idempotency key, and its stored answer.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::{CallerShare, number_of};
use synod_macros::Wire;
use synod_wire::WireId;

pub(crate) const VISIT: u32 = number_of(VisitEntity::ID);

/// Wraps a message to an entity. Release dea9174 refuses it, so no host ignores a key.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "KeyedReply")]
#[wire(id = "synod.entities.Keyed")]
pub(crate) struct KeyedMessage {
    pub(crate) key: String,
    pub(crate) message: u32,
    pub(crate) body: Bytes,
    /// Only routes set it. Requests travel with the names of their fields, so earlier releases ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<CallerShare>,
}

/// The same from a job, in the same encoding. It fails with `NoSuchActor` unless the entity is stored.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "KeyedReply")]
#[wire(id = "synod.entities.Visit")]
pub(crate) struct VisitEntity(pub(crate) KeyedMessage);

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum KeyedReply {
    Answer(Bytes),
    /// The message took effect before, and its answer was too large to keep.
    NotKept,
    /// The key belongs to another message.
    Conflict,
    /// Only to a message with a share.
    OverShare,
}

/// The value of a key's record. It is positional, so add fields only at the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeptAnswer {
    pub(crate) message: u32,
    pub(crate) fingerprint: u64,
    pub(crate) answer: Option<Bytes>,
    /// The message if it is short, or the messages of a transaction. It is stored as the record's event, which release 0.2.0 ignores.
    #[serde(skip)]
    pub(crate) request: Bytes,
}

impl KeptAnswer {
    pub(crate) fn size(&self) -> usize {
        self.request.len() + self.answer.as_ref().map_or(0, Bytes::len)
    }
}
