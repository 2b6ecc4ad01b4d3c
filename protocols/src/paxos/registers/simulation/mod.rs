//! Registers under simulation: clients that read, write, compare and delete while nodes, disks and paths fail.
//!
//! After every step the rules of Paxos are checked on the disks; in the end, what clients saw of each key has to be linearizable.

mod clients;
mod invariants;
mod key_history;
mod options;
mod run;
mod subject;
#[cfg(test)]
mod tests;

pub use options::Options;
pub use run::{Failure, Outcome, run};
