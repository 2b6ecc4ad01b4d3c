//! The workload `store`: the machines of the levels alone in simulation, and a store of any level on real processes.

mod row;
mod simulation;

pub(super) use row::workload;
