//! The requests to a replica of a causal store, and its answers.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;

use crate::store::context::{Context, Found};
use crate::store::version::Stamp;
use crate::types::{NodeId, Outcome};

/// A request. One that comes while the replica loads its state or merges a snapshot waits, at most for its timeout.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CausalCommand {
    /// Reads a key at this node. Answered by [`CausalReply::Found`].
    Read {
        /// The key.
        key: Bytes,
        /// The session's token: the context of its last request, for any key. The read waits until this node has its writes.
        after: Context,
        /// Maximum wait.
        timeout: Duration,
    },
    /// Writes or deletes a key. Answered by [`CausalReply::Written`].
    Write {
        /// The key.
        key: Bytes,
        /// `None` deletes.
        value: Option<Bytes>,
        /// Is waited for like `after`. If a read or write of this key returned it, the write replaces the values of that request.
        /// Otherwise it replaces no sibling. Under last-writer-wins a write replaces all that this node has.
        context: Context,
        /// The session's token, if it is later than `context`.
        after: Context,
        /// The number of replicas, this one included, that must have the write on their disks before the answer.
        w: usize,
        /// This node's wall clock.
        wall: Stamp,
        /// Maximum wait.
        timeout: Duration,
    },
    /// Waits until all reachable members have the writes that any of them had. Answered by [`CausalReply::Synced`].
    Sync {
        /// Maximum wait.
        timeout: Duration,
    },
    /// Lists this node's keys in the order of their bytes, those with tombstones included. Answered by [`CausalReply::Keys`].
    Scan {
        /// The key before the first one wanted.
        after: Option<Bytes>,
        /// Maximum number of keys.
        limit: usize,
        /// Maximum wait.
        timeout: Duration,
    },
    /// Sets the members, unless a later epoch was set. They are not stored. Answered by [`CausalReply::Done`].
    SetMembers {
        /// Grows with each change.
        epoch: u64,
        /// The members.
        nodes: BTreeSet<NodeId>,
    },
    /// Answered by [`CausalReply::Status`].
    Status,
    /// Reads a page of one snapshot of this node, while writes go on. Answered by [`CausalReply::Page`].
    Snapshot {
        /// Differs for each snapshot.
        id: u64,
        /// The end of the page before. `None` begins the snapshot.
        after: Option<Bytes>,
        /// Maximum wait.
        timeout: Duration,
    },
    /// Lets an outdated replica spread its writes, although they may undo deletes. Answered by [`CausalReply::Done`].
    AcceptLateWrites,
}

/// The answer to a [`CausalCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CausalReply {
    /// The values, and a context that is also the session's next token.
    Found(Found),
    /// The session's next token. A write with it as its context replaces this write.
    Written(Context),
    /// The members agree, except these, which did not answer.
    Synced {
        /// The members that did not answer.
        unreachable: Vec<NodeId>,
    },
    /// Fewer keys than the limit if there are no more.
    Keys(Vec<Bytes>),
    /// The command took effect.
    Done,
    /// The state of the replica.
    Status(CausalStatus),
    /// The command failed.
    Failed(Error),
    /// A page of a snapshot.
    Page {
        /// Keys, each with the values that a read would return.
        entries: Vec<(Bytes, Vec<Bytes>)>,
        /// The end of the page; `None` in the last one.
        until: Option<Bytes>,
    },
}

/// Why a command failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This node did not receive the writes of the token in time.
    #[error("this node lacks writes that the token has seen; try again, or at the node that gave the token")]
    Behind,
    /// All members answered, and none has the writes of the token.
    #[error(
        "no member has the writes that the token has seen: they were lost with a disk, or belong to another store; \
         go on without the token"
    )]
    TokenLost,
    /// The replica was loading its state or merging a snapshot.
    #[error("this node is loading the store; try again, or at another node")]
    Loading,
    /// The write is applied at this node, and too few others confirmed it in time.
    #[error("{answered} of {needed} replicas confirmed the write in time")]
    TooFewReplicas {
        /// The replicas that have it.
        answered: usize,
        /// The request's `w`.
        needed: usize,
    },
    /// The request's `w` is 0, or more than there are replicas.
    #[error("w must be between 1 and the number of replicas, which is {replicas}")]
    InvalidQuorum {
        /// The number of replicas.
        replicas: usize,
    },
    /// The reachable members did not agree in time.
    #[error("the reachable replicas did not agree in time")]
    NotSynced,
    /// The key or the value is too large.
    #[error("a key has at most 1 KiB, and a value at most 1 MiB")]
    TooLarge,
    /// The key would have too many or too large siblings.
    #[error("the key has too many concurrent values; read it, and write with the context of that read")]
    TooManySiblings,
    /// Too many requests wait.
    #[error("too many requests wait at this node; try again later")]
    Busy,
    /// The disk is full.
    #[error("the disk of this node is full")]
    NoSpace,
    /// The disk has failed.
    #[error("the disk of this node has failed")]
    DiskFailed(Outcome),
    /// See [`CausalStatus::is_outdated`].
    #[error(
        "this node is outdated, because it missed deletes that its own writes could undo; try another node"
    )]
    Outdated,
    /// The snapshot is gone.
    #[error("the snapshot has ended, because too many keys changed or it was read too slowly; begin again")]
    SnapshotEnded,
}

impl Error {
    /// Whether the command may have taken effect.
    #[must_use]
    pub const fn outcome(self) -> Outcome {
        match self {
            Self::TooFewReplicas { .. } => Outcome::Unknown,
            Self::DiskFailed(outcome) => outcome,
            Self::Behind
            | Self::TokenLost
            | Self::Loading
            | Self::InvalidQuorum { .. }
            | Self::NotSynced
            | Self::TooLarge
            | Self::TooManySiblings
            | Self::Busy
            | Self::Outdated
            | Self::SnapshotEnded
            | Self::NoSpace => Outcome::NotExecuted,
        }
    }
}

/// The state of one replica. What it says of others is what they last reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct CausalStatus {
    /// The epoch of the members.
    pub epoch: u64,
    /// Keys, those with tombstones included.
    pub keys: u64,
    /// Keys with tombstones.
    pub tombstones: u64,
    /// The size of the log.
    pub log_bytes: u64,
    /// Writes that another replica has and this one lacks.
    pub missing: u64,
    /// Writes that this replica has and no other member. They are lost if this node leaves.
    pub unreplicated: u64,
    /// Whether this replica, since its start, has once had all writes that the reachable members reported. True if it is alone.
    pub has_caught_up: bool,
    /// Whether it is copying or merging a snapshot.
    pub is_copying: bool,
    /// The members that have not answered lately.
    pub unreachable: Vec<NodeId>,
    /// Writes that it pulled from the logs of others since its start.
    pub pulled: u64,
    /// Snapshots that it merged since its start.
    pub snapshots: u64,
    /// Keys that got a missing value from a comparison since its start.
    pub repaired: u64,
    /// Whether it is still catching up with the reachable members since its start, or lags by 30 intervals.
    pub is_behind: bool,
    /// Whether it has writes, older than an interval, that no reachable member has.
    pub has_last_copy: bool,
    /// Whether it has stopped, because its writes could undo deletes whose tombstones are gone. It keeps its records.
    pub is_outdated: bool,
}
