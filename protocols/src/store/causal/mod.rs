//! The level `causal`: every member has all keys, and applies a write only after those that it depends on.
//!
//! One version vector describes a whole replica, and a client's token is such a vector. A write depends on everything that its node had
//! applied. A replica stores a write only after all of these, so no stored write can lose a dependency with another node's disk.
//! Only a token can outlive a write that it names, and then requests with it fail.
//!
//! A node pushes its own writes, and pulls from the logs of others what it missed. Where the logs do not reach back, it copies a snapshot
//! and merges it. A value that a vector covers and its replica lacks was replaced, so only last-writer-wins needs tombstones.
//! Petersen et al., "Flexible Update Propagation for Weakly Consistent Replication" (SOSP 1997).

mod command;
mod comparison;
mod config;
mod execution;
mod export;
mod import;
mod key_cache;
mod late_writes;
mod machine;
mod message;
mod peer;
mod progress;
mod record;
mod recovery;
mod replication;
mod requests;
mod resumption;
#[cfg(feature = "sim")]
pub mod simulation;
mod stamps;
mod state;
mod tombstones;
mod update_log;

pub use command::{CausalCommand, CausalReply, CausalStatus, Error};
pub use config::Config;
pub use message::Message;
pub use record::CausalRecord;
pub use state::Causal;
