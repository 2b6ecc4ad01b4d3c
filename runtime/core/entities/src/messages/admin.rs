//! The messages by which a member inspects a shard. Clients cannot send them.
//!
//! Each answer is `None` if the node is not the shard's host.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// Asks for the kinds that the host has, and those of which the shard stores entities.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<KindSummary>>")]
#[wire(id = "synod.entities.Kinds")]
pub(crate) struct AskKinds;

/// A kind of entities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct KindSummary {
    /// Its name.
    pub name: String,
    /// How many entities have a stored state.
    pub entities: u64,
    /// Whether the program of some host has it. Otherwise its entities are stored, and cannot wake.
    pub hosted: bool,
    /// Whether some host opens it to clients.
    pub open: bool,
}

/// Asks for the ids of a kind that follow `after` in the shard's table.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<ShardIds>")]
#[wire(id = "synod.entities.Ids")]
pub(crate) struct AskIds {
    pub(crate) kind: String,
    pub(crate) after: Option<String>,
    pub(crate) limit: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct ShardIds {
    pub(crate) ids: Vec<String>,
    /// Whether the host's program has the kind.
    pub(crate) is_hosted: bool,
}

/// Asks what the shard's log has of the entity with this name.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<StoredEntity>")]
#[wire(id = "synod.entities.Entity")]
pub(crate) struct AskEntity(pub(crate) String);

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct StoredEntity {
    pub(crate) host: String,
    pub(crate) is_stored: bool,
    pub(crate) is_awake: bool,
    /// The encoded state, or why the host cannot make it.
    pub(crate) state: Result<Bytes, String>,
    /// The ids of the messages that its kind receives.
    pub(crate) messages: Vec<String>,
    /// The first ones by name.
    pub(crate) reminders: Vec<StoredReminder>,
    pub(crate) reminder_count: u64,
    #[serde(default)]
    pub(crate) collections: Vec<StoredCollection>,
    #[serde(default)]
    pub(crate) locked_by: Option<String>,
    /// Each with the name of its index.
    #[serde(default)]
    pub(crate) index_keys: Vec<(String, Bytes)>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct StoredCollection {
    pub(crate) name: String,
    pub(crate) count: u64,
    /// Whether the count has stopped at its limit.
    pub(crate) has_more: bool,
    /// The first keys, each with its value unless that is long.
    pub(crate) rows: Vec<(Bytes, Option<Bytes>)>,
}

/// Asks for the rows of an entity's collection that follow the encoded key `after`. Release 0.4.0 does not know it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<StoredCollection>")]
#[wire(id = "synod.entities.CollectionRows")]
pub(crate) struct AskCollectionRows {
    pub(crate) entity: String,
    pub(crate) collection: String,
    pub(crate) after: Option<Bytes>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct StoredReminder {
    pub(crate) name: String,
    pub(crate) due_in_ms: u64,
    pub(crate) date_ms: Option<u64>,
    pub(crate) message: MessageExcerpt,
}

/// A message in an outbox.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct MessageExcerpt {
    /// The hash of its id.
    pub(crate) message: u32,
    pub(crate) bytes: u64,
    /// `None` if it is long.
    pub(crate) body: Option<Bytes>,
}

/// Asks for the messages in the shard's outbox that go to the entity with this name.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<ShardSends>")]
#[wire(id = "synod.entities.Pending")]
pub(crate) struct AskPending(pub(crate) String);

#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct ShardSends {
    /// The oldest ones.
    pub(crate) sends: Vec<StoredSend>,
    pub(crate) count: u64,
    /// How many messages of the outbox the host did not look at.
    pub(crate) unsearched: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct StoredSend {
    pub(crate) number: u64,
    pub(crate) is_reminder: bool,
    pub(crate) message: MessageExcerpt,
    /// The last cause and the number of attempts, while it waits for a retry.
    pub(crate) failure: Option<(String, u32)>,
}

/// Asks how a send stands, and may end its wait for the next attempt.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<SendProgress>")]
#[wire(id = "synod.entities.RetrySend")]
pub(crate) struct RetrySend {
    pub(crate) number: u64,
    /// Whether it only asks.
    pub(crate) is_poll: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum SendProgress {
    Absent,
    OnItsWay,
    Failed { cause: String, attempts: u32 },
}

/// Asks the host of a shard for the sends that fail. `None` if the node is not the host.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<FailedSend>>")]
#[wire(id = "synod.entities.FailedSends")]
pub(crate) struct AskFailedSends;

/// A `send` or reminder that its receiver could not handle, and that is repeated.
///
/// With the cause `returned_error`, it stands for all those that the receiver has answered with `Err`, which are not repeated.
/// It then has the receiver's shard, the number 0, and their count as its attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct FailedSend {
    /// The shard of the entity that sent it.
    pub shard: u32,
    /// Its number in that shard.
    pub number: u64,
    /// The receiver, as `kind/id`.
    pub entity: String,
    /// Why the last attempt failed, such as `panicked`.
    pub cause: String,
    /// How often it has failed since the shard's host began.
    pub attempts: u32,
}

/// Asks the host of a shard to give up a send that fails.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "SendState")]
#[wire(id = "synod.entities.DropSend")]
pub(crate) struct DropSend {
    pub(crate) number: u64,
}

/// How that send stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) enum SendState {
    /// The shard's log does not have it as undelivered.
    Absent,
    /// This request has dropped it, and the log does not say so yet.
    Dropping,
    /// Ask again: it is on its way, or the node is not the host.
    Undecided,
    /// It belongs to a transaction, which would lose a part without it.
    OfTransaction,
}
