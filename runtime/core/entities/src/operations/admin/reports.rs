//! The results of inspecting entities. The routes below `/admin/entities` answer with these types as JSON.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use synod_wire::error::Cause;

use crate::messages::admin::KindSummary;

/// The kinds of entities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KindList {
    /// Ordered by name.
    pub kinds: Vec<KindSummary>,
    /// A sentence for each shard that the counts leave out.
    pub incomplete: Vec<String>,
}

/// Some ids of a kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IdPage {
    /// Their order is the same in each listing, and means nothing.
    pub ids: Vec<String>,
    /// The cursor for the next page. `None` on the last one.
    pub next: Option<String>,
}

/// One entity, with the messages that it has yet to handle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EntityReport {
    /// Its shard.
    pub shard: u32,
    /// The node that hosts it.
    pub host: String,
    /// Whether it has a state or events. Otherwise `state` is that of a new entity.
    pub stored: bool,
    /// Whether it is in memory.
    pub awake: bool,
    /// The id of the undecided transaction that locks it. The report lacks that transaction's changes.
    #[serde(default)]
    pub locked_by: Option<String>,
    /// Its state after all acknowledged events. Null if there is an `error`.
    pub state: Value,
    /// Why it cannot wake, or its state cannot be shown.
    pub error: Option<String>,
    /// Its collections that have rows. Maximum 20, the first by name.
    #[serde(default)]
    pub collections: Vec<CollectionReport>,
    /// An array of its stored keys for each index in which it has some.
    #[serde(default)]
    pub indexes: serde_json::Map<String, Value>,
    /// The reminders that are not due yet. Maximum 100, the first by name.
    pub reminders: Vec<ScheduledReminder>,
    /// How many such reminders there are, counted up to 100,000.
    pub reminder_count: u64,
    /// The sends and due reminders that it has not handled. Maximum 100, and 20 from each shard.
    pub pending: Vec<PendingMessage>,
    /// How many such messages were found.
    pub pending_count: u64,
    /// A sentence for each shard from which pending messages may be missing.
    pub incomplete: Vec<String>,
}

/// One collection of an entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CollectionReport {
    /// Its name.
    pub name: String,
    /// How many rows it has, counted up to 10,000 or 4 MiB.
    pub count: u64,
    /// Whether the count has stopped at its limit.
    pub more: bool,
    /// Its first 10 keys with their values. A value is null if it is larger than 4 KiB.
    pub rows: Vec<(Value, Value)>,
}

/// A reminder that is not due yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScheduledReminder {
    /// Its name, up to 256 characters.
    pub name: String,
    /// The time from the last entry of the shard's log until it is due. That entry may be 30 s old.
    pub due_in_ms: u64,
    /// Its date in milliseconds since 1970, if it was set for one.
    pub date_ms: Option<u64>,
    /// What the entity will receive.
    pub message: MessageContent,
}

/// A message in the outbox of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PendingMessage {
    /// The pool of the entity that sent it.
    pub pool: String,
    /// The shard of that entity.
    pub shard: u32,
    /// Its number in that shard.
    pub number: u64,
    /// Whether it is a reminder that is due.
    pub reminder: bool,
    /// What the entity will receive.
    pub message: MessageContent,
    /// Why the last attempt failed. `None` while an attempt is on its way.
    pub cause: Option<String>,
    /// How often it has failed, if there is a `cause`. Otherwise 0.
    pub attempts: u32,
}

/// A message to an entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MessageContent {
    /// Its id, such as `carts.Add`. `None` if the entity's kind does not receive it.
    pub id: Option<String>,
    /// Its encoded size.
    pub bytes: u64,
    /// Its fields. Null if it is larger than 4 KiB.
    pub body: Value,
}

/// What came of repeating a send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "snake_case")]
#[non_exhaustive]
pub enum RetryOutcome {
    /// The shard has no such undelivered send.
    Absent,
    /// It has left the outbox: its receiver handled it, unless it was dropped or cancelled meanwhile.
    Delivered,
    /// It failed again, and stays.
    Failed {
        /// Why, such as `panicked`.
        cause: String,
    },
}

/// Why entities were not inspected, or a send has no outcome. No state was changed, but a send may have been repeated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InspectError {
    /// This node is a client.
    #[error("only members of the cluster inspect entities, and this node is a client")]
    Client,
    /// A kind, an id or the size of a page breaks this rule.
    #[error("{0}")]
    Invalid(String),
    /// No host has the kind, and no shard stores an entity of it.
    #[error("there is no kind of entities called {0:?}")]
    NoKind(String),
    /// The program of the shard's host has no open feed of this kind.
    #[error("the shard's host has no open feed of {0:?}: check the spelling, or call Kinds::with_open_feed")]
    NoFeed(String),
    /// The host cannot read an event or a state of a feed.
    #[error("the feed of shard {shard} cannot be read: {reason}")]
    UnreadableFeed {
        /// The shard.
        shard: u32,
        /// Why.
        reason: String,
    },
    /// No host of this shard answered in time.
    #[error("shard {0} has no host that answers")]
    NoHost(u32),
    /// The same for a request to all pools.
    #[error("shard {shard} of the pool {pool} has no host that answers")]
    NoHostInPool {
        /// The pool.
        pool: String,
        /// The shard.
        shard: u32,
    },
    /// The request failed in a way that a retry does not mend.
    #[error("the request to the host of shard {shard} failed: {cause}")]
    Failed {
        /// The shard.
        shard: u32,
        /// Why.
        cause: Cause,
    },
    /// The receiver of the send did not answer in time.
    #[error("the send is still on its way: the shard of its receiver has no host, or is busy")]
    OnItsWay,
}
