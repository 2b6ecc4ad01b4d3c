//! A state machine replicated with Raft, behind a handle that any node may hold, and one for clients.
//!
//! [`Replicated`] encodes a command once, finds the leader, retries what is safe to retry, and says of every failure whether the
//! command may have taken effect. Sessions (Raft dissertation §6.3) make retries take effect once; they are part of the
//! replicated state. Reads are confirmed by the leader (§6.4).

mod audience;
mod backup;
mod caller;
mod change;
mod decommission;
mod door;
mod error;
mod forward;
mod founding;
mod founding_records;
mod gauges;
mod group;
mod guess;
mod handle;
mod host;
mod introduction;
mod lanes;
mod leader_probe;
mod lobby;
mod names;
mod no_successor;
mod node;
mod one_copy;
mod overview;
mod payload;
mod problems;
mod proof;
mod readback;
mod replica;
mod replicas;
mod request;
mod search;
mod shared;
mod single_requests;
mod standing;
#[cfg(test)]
mod tests;
mod unfit;
mod watched;

pub use crate::address::idempotency_tag;
pub use audience::Audience;
pub use backup::Backup;
pub(crate) use backup::LEARNING;
pub use caller::Caller as Remote;
pub use change::Change;
pub use door::{Doors, ReplicaApi};
pub use error::{ReplicaCause, ReplicaError};
pub use forward::{Forward, LeaderAnswer};
pub(crate) use founding_records::FoundingRecords;
pub use group::Group;
pub use handle::{DEADLINE, Replicated, Start};
pub(crate) use host::ReplicaHost;
#[doc(hidden)]
pub use lobby::Lobby;
pub use names::Names;
pub(crate) use names::SHARD_GROUPS;
pub(crate) use names::member_names;
pub use no_successor::NoSuccessor;
pub use overview::Overview;
pub(crate) use payload::{pack, reply_in};
pub use proof::Proof;
pub use replica::Replica;
pub(crate) use replicas::Replicas;
pub use request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};
pub(crate) use shared::Shared;
pub use unfit::Unfit;
pub(crate) use watched::Watched;
