//! The messages between nodes about entities.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};

use crate::services::entities::feeds::messages::AskFeed;
use crate::services::entities::indexes::messages::{AskIndex, AskIndexForClient};
use crate::services::entities::live::messages::PollWatches;
use crate::services::entities::routing::admin_messages::{
    AskEntity, AskIds, AskKinds, AskPending, RetrySend,
};
use crate::services::entities::routing::erasure_messages::{AskErasureStamp, AskErasures, PurgeDisk};
use crate::services::entities::routing::gateway_messages::AskGatewayAccess;
use crate::services::entities::routing::transaction_messages::AskIntents;
use crate::services::entities::routing::workflow_messages::{AskHistory, AskWorkflow, AskWorkflows};
use crate::services::entities::workflows::messages::{AwaitForClient, AwaitWorkflow};

/// The name of the actor on each host that answers [`PlacementApi`] and [`HostDiskApi`].
pub(crate) const PLACEMENT_SERVER: &str = "entities/signpost";

/// Messages for entities of one shard, in order.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "DeliverReply")]
#[wire(id = "synod.entities.Deliver")]
pub(crate) struct Deliver {
    /// Which process of which node sends them.
    pub(crate) sender: u64,
    /// The first of its messages whose answer has not arrived.
    pub(crate) first: u64,
    /// The calls, packed.
    #[serde(with = "synod::wire::slice")]
    pub(crate) calls: Bytes,
    /// Messages that hold `first` back. Release dea9174 neither sends nor reads this.
    #[serde(default)]
    pub(crate) resting: Option<Retrying>,
}

/// A shard's messages that have failed and are sent again.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct Retrying {
    pub(crate) numbers: Vec<u64>,
    /// All other messages before this one were answered.
    pub(crate) next: u64,
}

/// The same from a client, which reaches only the kinds that are open to it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "DeliverReply")]
#[wire(id = "synod.entities.DeliverForClient")]
pub(crate) struct DeliverForClient(pub(crate) Deliver);

/// What became of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) enum DeliverReply {
    /// An answer for each call, packed.
    Here {
        /// The answers.
        #[serde(with = "synod::wire::slice")]
        answers: Bytes,
        /// Regions with the same number take a [`BundleRequest`] for each other. Release dea9174 neither sends nor reads this.
        #[serde(default)]
        thread: Option<u32>,
    },
    /// The entities are on another node, and none of the calls had an effect.
    Elsewhere {
        /// The node, if it is known.
        host: Option<String>,
    },
}

/// A request to any region of a thread, about bundles for all of them.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "BundleAnswers")]
#[wire(id = "synod.entities.Bundles")]
pub(crate) enum BundleRequest {
    /// Bundles for several shards, packed.
    Deliver {
        #[serde(with = "synod::wire::slice")]
        bundles: Bytes,
    },
    /// Asks for further answers. `sender` is that of the first bundle.
    Collect { sender: u64, ticket: u64 },
}

/// The same from a client.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "BundleAnswers")]
#[wire(id = "synod.entities.BundlesOfClient")]
pub(crate) struct BundleRequestOfClient(pub(crate) BundleRequest);

/// The answers to the bundles that are finished.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct BundleAnswers {
    #[serde(with = "synod::wire::slice")]
    pub(crate) answers: Bytes,
    /// For [`BundleRequest::Collect`], if more will follow.
    pub(crate) ticket: Option<u64>,
}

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

/// Asks the host of a shard for the sends that fail. `None` if the node is not the host.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<FailedSend>>")]
#[wire(id = "synod.entities.FailedSends")]
pub(crate) struct AskFailedSends;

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

/// Asks the owner of a shard for its next step in the cut `id`. The answer is `false` if it is not the owner, or the cut is void.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "bool")]
#[wire(id = "synod.entities.CutStep")]
pub(crate) struct TakeCutStep {
    pub(crate) id: u64,
    pub(crate) step: CutStep,
}

/// The steps of a consistent cut, in order.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum CutStep {
    Prepare,
    /// Holds the outbox, for so long at most.
    Hold {
        lease_ms: u64,
    },
    /// Keeps a copy of the journal as this export of the node.
    Freeze {
        slot: u64,
    },
    Release,
}

/// Asks a node about its replica of a shard. `None` if that has stopped.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<ReplicaReport>")]
#[wire(id = "synod.entities.Replica")]
pub(crate) struct AskReplica;

/// Asks a host what its disk has of a shard that it does not run. `Ok(None)` if it has no data.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Option<ReplicaReport>, String>")]
#[wire(id = "synod.entities.StoredReplica")]
pub(crate) struct AskStoredReplica {
    pub(crate) pool: String,
    pub(crate) shard: u32,
}

/// What a recovery has to know of a replica.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct ReplicaReport {
    /// The term and the index of the last durable entry of its log. Zeros if it has no data.
    pub(crate) end: (u64, u64),
    /// The configuration in force, encoded.
    #[serde(with = "synod::wire::slice")]
    pub(crate) membership: Bytes,
    /// Whether it is a member, on the disk that the configuration names.
    pub(crate) has_voice: bool,
    pub(crate) knows_leader: bool,
    /// Whether its snapshot is damaged, or its host cannot merge. Release 8216cee neither sends nor reads this.
    #[serde(default)]
    pub(crate) is_impaired: Option<bool>,
}

/// Asks a node to read all of its snapshot of a shard. The answer says whether it is whole.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "bool")]
#[wire(id = "synod.entities.VerifySnapshot")]
pub(crate) struct VerifySnapshot;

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
    #[serde(with = "synod::wire::slice")]
    pub(crate) placement: Bytes,
    /// Name and address of each host that runs.
    pub(crate) endpoints: Vec<(String, String)>,
}

interface!(
    #[in_quarantine]
    pub(crate) PlacementApi = "synod.entities.signpost" { AskPlacement, AskPoolPlacement, AskPools }
);

interface!(
    #[in_quarantine]
    pub(crate) HostDiskApi = "synod.entities.disk" { AskStoredReplica, AskErasureStamp, PurgeDisk }
);

interface!(
    #[in_quarantine]
    pub(crate) ClientShardApi = "synod.entities.clients" {
        DeliverForClient, AskStatus, AwaitForClient, BundleRequestOfClient, AskIndexForClient, PollWatches
    }
);

interface!(
    // Consensus may let a node host entities that this one took for dead.
    #[in_quarantine]
    pub(crate) ShardApi = "synod.entities" {
        Deliver, AskStatus, AskFailedSends, DropSend, TakeCutStep, AskStoredKinds, AskReplica, AskGatewayAccess,
        AskKinds, AskIds, AskEntity, AskPending, RetrySend, AwaitWorkflow, AwaitForClient, AskFeed, AskIntents,
        AskIndex, AskIndexForClient, PollWatches,
        AskWorkflows, AskWorkflow, BundleRequest, AskErasures, AskHistory, VerifySnapshot
    }
);
