//! The workload `registers`: the protocol alone in simulation, and the store `default` on real processes.

pub(crate) mod chaos;
mod simulation;
mod versions;

use super::workload::Workload;
use crate::sim::SimEntry;

pub(super) fn workload() -> Workload {
    let simulation = SimEntry::of::<simulation::RegisterSimulation>("0..200");
    Workload::new("registers").with_sim(simulation).with_chaos(chaos::entry())
}
