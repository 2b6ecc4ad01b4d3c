//! The workload `raft`: Raft groups alone, in simulation.

mod shrink;
mod simulation;

use super::workload::Workload;
use crate::sim::SimEntry;

pub(super) fn workload() -> Workload {
    Workload::new(simulation::NAME).with_sim(SimEntry::of::<simulation::RaftSimulation>("0..200"))
}
