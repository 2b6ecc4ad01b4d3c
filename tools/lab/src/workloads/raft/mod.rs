//! The workload `raft`: Raft groups alone, in simulation.

mod shrink;
mod simulation;

pub(super) use simulation::workload;
