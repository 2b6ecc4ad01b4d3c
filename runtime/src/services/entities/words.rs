//! What nodes tell each other about entities.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};

/// Messages for entities of one shard, in order.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Delivered")]
#[wire(id = "synod.entities.Deliver")]
pub(super) struct Deliver {
    /// Which process of which node sends them.
    pub(super) sender: u64,
    /// The first of its letters whose answer has not arrived.
    pub(super) first: u64,
    /// The calls, packed.
    #[serde(with = "synod::wire::slice")]
    pub(super) calls: Bytes,
    /// Letters that hold `first` back. Release dea9174 neither sends nor reads this.
    #[serde(default)]
    pub(super) resting: Option<Resting>,
}

/// A shard's letters that have failed and are sent again.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) struct Resting {
    pub(super) numbers: Vec<u64>,
    /// All other letters before this one were answered.
    pub(super) next: u64,
}

/// The same from a client, which reaches only the kinds that are open to it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Delivered")]
#[wire(id = "synod.entities.DeliverForClient")]
pub(super) struct DeliverForClient(pub(super) Deliver);

/// What became of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(super) enum Delivered {
    /// An answer for each call, packed.
    Here {
        /// The answers.
        #[serde(with = "synod::wire::slice")]
        answers: Bytes,
    },
    /// The entities are on another node, and none of the calls had an effect.
    Elsewhere {
        /// The node, if it is known.
        host: Option<String>,
    },
}

/// Asks how a shard stands on a node.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "ShardStatus")]
#[wire(id = "synod.entities.Status")]
pub(super) struct AskStatus;

/// How a shard stands on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct ShardStatus {
    /// The shard.
    pub shard: u32,
    /// The node that hosts its entities, as far as this one knows.
    pub host: Option<String>,
    /// The nodes that keep it. The first one hosts it when it can.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// How many entities are awake on this node.
    pub awake: u64,
    /// How many entities have a state.
    pub entities: u64,
    /// How many messages its entities have handled on this node.
    pub handled: u64,
    /// How many messages its entities have sent to others and that are not handled yet.
    pub sending: u64,
    /// The last entry of the shard's log that has taken effect on this node.
    #[serde(default)]
    pub applied: u64,
    /// How often the shard has begun to move.
    #[serde(default)]
    pub moves: u64,
}

/// Asks the host of a shard for the sends that fail. `None` if the node is not the host.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<FailedSend>>")]
#[wire(id = "synod.entities.FailedSends")]
pub(super) struct AskFailedSends;

/// A `send` or reminder that its receiver could not handle, and that is repeated.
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
pub(super) struct DropSend {
    pub(super) number: u64,
}

/// How that send stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(super) enum SendState {
    /// The shard's log does not have it as undelivered.
    Absent,
    /// This request has dropped it, and the log does not say so yet.
    Dropping,
    /// Ask again: it is on its way, or the node is not the host.
    Undecided,
}

/// Asks where the shards are.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Directions")]
#[wire(id = "synod.entities.Placement")]
pub(super) struct AskPlacement {
    /// The index of the placement that the sender has.
    pub(super) after: u64,
}

/// Where the shards are.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) struct Directions {
    pub(super) index: u64,
    /// Encoded. Empty unless it is newer than the sender's.
    #[serde(with = "synod::wire::slice")]
    pub(super) placement: Bytes,
    /// Name and address of each host that runs.
    pub(super) endpoints: Vec<(String, String)>,
}

interface!(
    #[in_quarantine]
    pub(super) SignpostApi = "synod.entities.signpost" { AskPlacement }
);

interface!(
    #[in_quarantine]
    pub(super) ClientShardApi = "synod.entities.clients" { DeliverForClient, AskStatus }
);

interface!(
    // Consensus may let a node host entities that this one took for dead.
    #[in_quarantine]
    pub(super) ShardApi = "synod.entities" { Deliver, AskStatus, AskFailedSends, DropSend }
);

/// The name of the actor that answers for a shard on a node.
pub(super) fn name_on(node: &str, shard: u32) -> String {
    format!("entities/{node}/{shard}")
}
