//! `synod sim`: runs a workload in virtual time, once for each seed. The workloads are in `workloads`.

mod command;
mod outcome;
mod profile;
mod program;
mod runner;
mod seeds;
mod sweep;
mod workload;

pub(crate) use command::{add_workloads, choose};
pub(crate) use outcome::{SeedFailure, SeedOutcome, fault_counts, lines};
pub(crate) use profile::ProfileName;
pub(crate) use program::NodeProgram;
pub(crate) use workload::{SimEntry, SimWorkload, replay_command};
