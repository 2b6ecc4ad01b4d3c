//! The code that the samples share: their start, the environment of their nodes, a state machine, a protocol, and a
//! process of a cluster that is upgraded while it works.

pub mod counter;
mod local_cluster;
mod mode;
pub mod register;
pub mod rolling;

pub use local_cluster::LocalCluster;
pub use mode::{Mode, run};
