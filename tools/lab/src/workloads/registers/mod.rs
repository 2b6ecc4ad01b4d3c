//! The workload `registers`: the protocol alone in simulation, and the store `default` on real processes.

pub(crate) mod chaos;
mod row;
mod simulation;
mod versions;

pub(super) use row::workload;
