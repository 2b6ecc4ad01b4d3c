//! A register under each key, on which a majority of nodes agrees: get, put, compare and set, delete.
//!
//! CASPaxos (Rystsov, "CASPaxos: Replicated State Machines without logs", 2018): a key is one consensus instance whose chosen value is
//! replaced by a change of it. There is no leader. Any node proposes, and the ones that are there go on when one fails.
//!
//! - `agenda.rs` has what a proposer has to do for one key, `changing.rs` and `reading.rs` do it.
//! - `shelf.rs` has the acceptors' states that are in memory, `accepting.rs` answers for them.
//! - `standing.rs` decides whether this node may vote: not on a disk that has forgotten what it promised.

mod accepting;
mod acquaintances;
mod agenda;
mod cell;
mod changing;
mod chores;
mod config;
mod epochs;
mod machine;
mod members;
mod message;
mod reading;
mod recent;
mod record;
mod shelf;
mod standing;
mod state;
mod status;
mod survivor;
mod transition;
mod unwritten;
mod upkeep;

#[cfg(feature = "sim")]
pub mod simulation;
#[cfg(test)]
mod tests;

pub use acquaintances::{Acquaintances, Standing};
pub use cell::{Cell, Change, Condition, Register};
pub use config::Config;
pub use members::Members;
pub use message::{Command, Event, Message, Refusal, Reply, Request};
pub use record::Record;
pub use state::Registers;
pub use status::Status;
