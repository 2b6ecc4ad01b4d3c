//! The integration tests of the protocols, in one binary. A new file in this folder needs a line here.

mod balance;
#[cfg(feature = "bft")]
mod bft;
mod cache;
mod cases;
mod coherence;
mod costs;
mod linearizability;
mod model;
mod paxos;
mod placement;
mod registers;
mod resilience;
mod scenarios;
mod shards;
mod simulation;
#[cfg(feature = "store")]
mod store;
mod transactions;

// What the tests share.
mod pumped_group;
mod seeds;
