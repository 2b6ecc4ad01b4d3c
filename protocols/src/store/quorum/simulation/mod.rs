//! The quorum store under the simulator: clients, a controller that keeps changing the ring, and the checks of a run.

mod clients;
mod controller;
mod run;
mod subject;
mod volumes;

pub use run::{QuorumRun, QuorumRunOptions, run};
