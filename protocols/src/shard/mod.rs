//! Placement and ownership of shards. Few shards move when nodes come and go.

mod deduplication;
mod key_hash;
mod owner;
mod ownership_history;
mod placement;
mod ranking;
mod rebalancing;
#[doc(hidden)]
pub mod transaction;

pub use crate::ring::{Ring, RingError, RingNode};
pub use deduplication::{Arrival, InFlightMessages, MessageId, RECEIPTS_KEPT, Receipts};
pub use key_hash::shard_of;
pub use owner::{Ended, Owner, Round, Verdict, Want};
pub use ownership_history::{Admission, CommitStatus, OwnerEpoch, OwnershipHistory};
pub use placement::{MoveReason, Placement, REPLICAS, ShardHost, ShardPlace, ShardReplica};
pub use rebalancing::Move;
