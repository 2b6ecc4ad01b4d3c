//! The messages by which a member erases entities, lists erasures and purges disks. Clients cannot send them.

use actix::Message;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// The last erasure of an entity. Keep it outside the cluster, to apply it again after a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct Erasure {
    /// The entity's kind.
    pub kind: String,
    /// Its id.
    pub id: String,
    /// When it was erased, in milliseconds since 1970.
    pub erased_ms: u64,
}

/// Erases the receiving entity without waking it. With a time, only if it was not erased then or later.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "EraseReply")]
#[wire(id = "synod.entities.Erase")]
pub(crate) struct EraseEntity {
    pub(crate) erased_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum EraseReply {
    Erased,
    ErasedBefore,
    /// Only from a host of release 0.4.0 that has just started, and has not learned the cluster's format level.
    UpgradeUnfinished,
}

/// Asks for the erasures that follow that of an entity in the shard's table. `None` if the node is not the shard's host.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Vec<Erasure>>")]
#[wire(id = "synod.entities.Erasures")]
pub(crate) struct AskErasures {
    pub(crate) after: Option<String>,
}

/// Asks for a number that changes with each erasure in the host's replicas. Zero if they have none.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "u64")]
#[wire(id = "synod.entities.ErasureStamp")]
pub(crate) struct AskErasureStamp;

/// Starts a purge of the host's disk, unless this run has started one. `None` until it has ended.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<Result<(), String>>")]
#[wire(id = "synod.entities.Purge")]
pub(crate) struct PurgeDisk {
    pub(crate) run: u64,
}
