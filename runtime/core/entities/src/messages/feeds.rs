//! The message by which a member reads a feed for a client, and batches whose events and states are still encoded.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// Asks for the batch after an offset, and waits so long for one that is not empty. `None` if the node is not the shard's host.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<FeedReply>")]
#[wire(id = "synod.entities.Feed")]
pub(crate) struct AskFeed {
    pub(crate) kind: String,
    pub(crate) after: Option<String>,
    pub(crate) wait_ms: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum FeedReply {
    Batch {
        reset: Option<ResetReason>,
        offset: String,
        entries: Vec<EncodedEntry>,
    },
    /// The host's program has no open feed of the kind.
    Closed,
    Unreadable(String),
}

/// The events of one message, or one state.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct EncodedEntry {
    pub(crate) id: String,
    pub(crate) time_ms: u64,
    /// Each with the entity's event number after it.
    pub(crate) changes: Vec<(u64, EncodedChange)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) enum EncodedChange {
    State(Bytes),
    Event(Bytes),
    Deleted,
}

/// Why a reader has to drop what it has of a shard, and begin from the states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ResetReason {
    /// It has no offset.
    New,
    /// The feed has dropped events that it has not read.
    Behind,
    /// Its offset belongs to another history: the shard was restored or recovered, or the offset is of another feed.
    Restored,
    /// A program without the feed hosted the shard for a while.
    Interrupted,
}

impl ResetReason {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Behind => "behind",
            Self::Restored => "restored",
            Self::Interrupted => "interrupted",
        }
    }
}
