//! The messages by which the API gateway learns how it may call a kind, and its schemas. Clients cannot send them.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::number_of;
use synod_macros::Wire;
use synod_wire::JsonForm;

/// The number of a [`RuledCall`](synod_actors::actor::RuledCall) to an entity.
pub(crate) const RULED: u32 = number_of("synod.entities.Ruled");

/// Asks any replica to prepare stored values for JSON. `None` if it lacks their type, or cannot read one.
#[derive(Clone, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<Bytes>>")]
#[wire(id = "synod.entities.Json")]
pub(crate) struct AskJson {
    pub(crate) kind: String,
    /// The id of the workflow whose results they are, or else the name of the index whose keys they are.
    pub(crate) source: String,
    #[wire(opaque)]
    pub(crate) form: JsonForm,
    pub(crate) values: Vec<Bytes>,
}

/// Any replica answers it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "GatewayAccess")]
#[wire(id = "synod.entities.GatewayAccess")]
pub(crate) struct AskGatewayAccess {
    pub(crate) kind: String,
    /// The id of a message or workflow. `None` for the indexes.
    pub(crate) message: Option<String>,
}

/// How the API gateway sends one message to one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub enum GatewayAccess {
    /// As any client does. The kind is not for the gateway alone, or lacks the message.
    Outsider,
    /// As a member.
    Member,
    /// As a member, with the caller in the message.
    WithCaller,
}

impl GatewayAccess {
    /// Whether the call reaches only kinds that are open to clients.
    #[must_use]
    pub const fn is_outsider(self) -> bool {
        matches!(self, Self::Outsider)
    }
}

/// Asks for the schemas of a kind, as JSON. `None` if the host lacks the kind, or no route may reach it.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<String>")]
#[wire(id = "synod.entities.Schemas")]
pub(crate) struct AskSchemas(pub(crate) String);
