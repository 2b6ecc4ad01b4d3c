//! The messages by which a node finds the pool of a kind, and the host of a shard.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// Asks how a shard stands on a node.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "ShardStatus")]
#[wire(id = "synod.entities.Status")]
pub(crate) struct AskStatus;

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

/// Asks where the shards are.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "PlacementReply")]
#[wire(id = "synod.entities.Placement")]
pub(crate) struct AskPlacement {
    /// The index of the placement that the sender has.
    pub(crate) after: u64,
}

/// The same for a pool by its name.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "PlacementReply")]
#[wire(id = "synod.entities.PoolPlacement")]
pub(crate) struct AskPoolPlacement {
    pub(crate) pool: String,
    pub(crate) after: u64,
}

/// Asks for the pools and their kinds. `None` if the node does not know them yet.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<PoolListing>")]
#[wire(id = "synod.entities.Pools")]
pub(crate) struct AskPools;

/// The pools of a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct PoolListing {
    /// Each kind, and its pool.
    pub(crate) kinds: Vec<(String, String)>,
    /// Pools that are founded, and their numbers of shards.
    pub(crate) shards: Vec<(String, u32)>,
}

/// Asks the owner of a shard which of these kinds have entities in it. `None` if the node is not the owner.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<String>>")]
#[wire(id = "synod.entities.StoredKinds")]
pub(crate) struct AskStoredKinds {
    pub(crate) kinds: Vec<String>,
}

/// Where the shards are.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct PlacementReply {
    pub(crate) index: u64,
    /// Encoded. Empty unless it is newer than the sender's.
    #[serde(with = "synod_wire::slice")]
    pub(crate) placement: Bytes,
    /// Name and address of each host that runs.
    pub(crate) endpoints: Vec<(String, String)>,
}
