//! The decisions of transactions between entities: the order of a chain, the step of each link, and who waits for a lock.
//!
//! A transaction visits its shards in one fixed order. Each link but the last stores its changes as an intent, which locks its entities.
//! The last link decides. This is two-phase locking with a linear commit, so it has no coordinator and no deadlock.

mod chain;
mod locks;

pub use chain::{
    ChainRank, LinkPlace, LinkStep, LinkVote, OutboxTraffic, chain_order, is_expired, link_length,
};
pub use locks::{LOCK_WAIT, LockClaim, LockTable, LockWaiter};
