//! The messages that carry calls to entities, and their answers.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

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
    #[serde(with = "synod_wire::slice")]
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
        #[serde(with = "synod_wire::slice")]
        answers: Bytes,
        /// Regions with the same number take a [`BundleRequest`] for each other. Release dea9174 neither sends nor reads this.
        #[serde(default)]
        thread: Option<u32>,
        /// Whether they take [`BundleRequest::Stream`]. Release 0.2.1 neither sends nor reads this.
        #[serde(default)]
        streams: bool,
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
        #[serde(with = "synod_wire::slice")]
        bundles: Bytes,
    },
    /// Asks for further answers. `sender` is that of the first bundle.
    Collect { sender: u64, ticket: u64 },
    /// Bundles that may follow unanswered ones, packed as frames. The replies have answers to single calls.
    Stream {
        #[serde(with = "synod_wire::slice")]
        frames: Bytes,
    },
}

/// The same from a client.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "BundleAnswers")]
#[wire(id = "synod.entities.BundlesOfClient")]
pub(crate) struct BundleRequestOfClient(pub(crate) BundleRequest);

/// The answers to the bundles or calls that are finished.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct BundleAnswers {
    #[serde(with = "synod_wire::slice")]
    pub(crate) answers: Bytes,
    /// For [`BundleRequest::Collect`], if more will follow.
    pub(crate) ticket: Option<u64>,
}
