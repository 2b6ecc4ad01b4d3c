//! A register under each key, on which a majority of nodes agrees: get, put, compare and set, delete.
//!
//! CASPaxos (Rystsov, "CASPaxos: Replicated State Machines without logs", 2018): a key is one consensus instance whose chosen value is
//! replaced by a change of it. There is no leader. Any node proposes, and the ones that are there go on when one fails.
//!
//! - `proposer` reads and changes keys.
//! - `acceptor` answers proposers from its cache and disk.
//! - `maintenance` changes members, collects tombstones, and decides whether this node may vote.

mod acceptor;
mod cell;
mod config;
mod known_members;
mod machine;
mod maintenance;
mod members;
mod message;
mod proposer;
mod recent_cache;
mod record;
#[cfg(feature = "sim")]
pub mod simulation;
mod state;
mod status;
#[cfg(test)]
mod tests;
mod tracker;

pub use cell::{Cell, Change, Condition, Register};
pub use config::Config;
pub use known_members::{KnownMembers, Standing};
pub use members::Members;
pub use message::{Command, Event, Message, Refusal, Reply, Request};
pub use record::Record;
pub use state::Registers;
pub use status::Status;
