//! Both parts of the workload, as a row of the table.

use super::chaos;
use super::simulation::RegisterSimulation;
use crate::sim::SimEntry;
use crate::workloads::workload::Workload;

pub(crate) fn workload() -> Workload {
    Workload::new("registers")
        .with_sim(SimEntry::of::<RegisterSimulation>("0..200"))
        .with_chaos(chaos::entry())
}
