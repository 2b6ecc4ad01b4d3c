//! The messages by which a repair or a recovery examines the replicas of a shard.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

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
    #[serde(with = "synod_wire::slice")]
    pub(crate) membership: Bytes,
    /// Whether it is a member, on the disk that the configuration names.
    pub(crate) has_voice: bool,
    pub(crate) knows_leader: bool,
    /// Whether its snapshot is damaged, or its host cannot merge. Release 8216cee neither sends nor reads this.
    #[serde(default)]
    pub(crate) is_impaired: Option<bool>,
    /// The size of its snapshot. Zero if it does not run, and up to release 20efa77.
    #[serde(default)]
    pub(crate) snapshot_bytes: u64,
}

impl ReplicaReport {
    /// That of a replica that cannot start, because a file is damaged or missing. It counts as one without data.
    pub(crate) const fn unusable() -> Self {
        Self {
            end: (0, 0),
            membership: Bytes::new(),
            has_voice: false,
            knows_leader: false,
            is_impaired: Some(true),
            snapshot_bytes: 0,
        }
    }

    pub(crate) fn is_unusable(&self) -> bool {
        self.is_impaired == Some(true) && self.membership.is_empty()
    }
}

/// Asks a node to read all of its snapshot of a shard. The answer says whether it is whole.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "bool")]
#[wire(id = "synod.entities.VerifySnapshot")]
pub(crate) struct VerifySnapshot;
