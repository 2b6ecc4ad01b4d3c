//! Deterministic simulation: any [`Subject`] under virtual time, with faults as data and invariants after every step.
//!
//! A [`World`] carries out the effects of its nodes' machines over a [`Network`] and [`Disk`]s that misbehave by a seed. Equal seeds
//! give equal runs, which [`Trace::hash`] shows. Nothing here knows a protocol: a column brings its invariants, its workload
//! and its report. After FoundationDB (Zhou et al., SIGMOD 2021 §4) and TigerBeetle's VOPR.

mod append_lists;
mod application;
pub mod check;
mod clock;
mod disk;
mod disk_image;
mod event;
mod fault;
mod history;
mod invariant;
mod links;
mod network;
mod node;
mod partition_shape;
mod report;
mod runner;
pub mod scenario;
mod schedule;
mod subject;
#[cfg(test)]
mod tests;
mod trace;
mod violation;
mod world;

pub use application::Application;

pub use append_lists::{Append, Lists};
pub use disk::{Disk, DiskConfig, Synced};
pub use disk_image::{Image, Misuse, Snapshot, Write};
pub use fault::{Count, Fault, FaultKind, Tally};
pub use history::{Ending, History, Operation, OperationId};
pub use invariant::{Answer, Happening, Invariant, StepView};
pub use links::LinkConfig;
pub use network::{Network, NetworkConfig, Routes};
pub use node::Node;
pub use partition_shape::Shape;
pub use report::{Commands, Report};
pub(crate) use runner::SeedRunner;
pub use schedule::plan::{Demand, Schedule};
pub use schedule::profile::Profile;
pub use subject::{Holder, Subject};
pub use trace::{Trace, TraceLine, mix, mix_bytes};
pub use violation::Violation;
pub use world::effects::entry_hash;
pub use world::event_loop::{Step, World, WorldConfig};
pub use world::healing::PermanentFault;
