//! What nodes send to the lobbies of transient entities.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};

/// A message for one entity.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Visited")]
#[wire(id = "synod.transient.Visit")]
pub(super) struct Visit {
    pub(super) id: String,
    pub(super) message: u32,
    #[serde(with = "synod::wire::slice")]
    pub(super) body: Bytes,
    /// How long the sender waits for the answer, if it does.
    pub(super) patience_ms: Option<u64>,
}

/// What became of it.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) enum Visited {
    Answered {
        #[serde(with = "synod::wire::slice")]
        answer: Bytes,
    },
    Failed {
        cause: u8,
        outcome: u8,
    },
}

interface!(pub(super) LobbyApi = "synod.transient" { Visit });

/// The name of the group of all lobbies of a kind.
pub(super) fn group_of(kind: &str) -> String {
    format!("synod.transient.{kind}")
}
