//! Which nodes of a cluster own what, so that few things move when nodes come and go; and what an owner may say.

mod letters;
mod owner;
mod placement;
mod rebalancing;
mod ring;
mod spread;
mod succession;

pub use letters::{Arrival, Counter, LetterId, RECEIPTS_KEPT, Receipts};
pub use owner::{Ended, Owner, Round, Verdict, Want};
pub use placement::{MoveReason, Placement, REPLICAS, ShardHost, ShardPlace, ShardReplica};
pub use rebalancing::Move;
pub use ring::{Ring, RingError, RingNode};
pub use spread::shard_of;
pub use succession::{Admission, Fate, Succession, TenureId};
