//! The messages to the hosts of transient entities.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};

/// A message for one entity.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "TransientReply")]
#[wire(id = "synod.transient.Visit")]
pub(super) struct TransientCall {
    pub(super) id: String,
    pub(super) message: u32,
    #[serde(with = "synod_wire::slice")]
    pub(super) body: Bytes,
    /// How long the sender waits for the answer, if it does.
    pub(super) patience_ms: Option<u64>,
    /// Whether it is the first call of an HTTP request. Release 0.4.0 neither sends nor reads it.
    #[serde(default)]
    pub(super) is_refusable: bool,
}

/// What became of it.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) enum TransientReply {
    Answered {
        #[serde(with = "synod_wire::slice")]
        answer: Bytes,
    },
    Failed {
        cause: u8,
        outcome: u8,
    },
}

interface!(pub(super) TransientApi = "synod.transient" { TransientCall });

/// The name of the group of all hosts of a kind.
pub(super) fn group_of(kind: &str) -> String {
    format!("synod.transient.{kind}")
}
