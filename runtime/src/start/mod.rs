//! Puts a node together: identity, threads, log, network, services. Prepares and backs up the directories of nodes that do not run.

pub(crate) mod builder;
mod earlier_release;
mod error;
pub(crate) mod identity;
mod link_thread;
pub(crate) mod migrate;
mod network;
pub(crate) mod offline;
mod origin;
mod production;
pub(crate) mod recovery;
mod resting_fault;
mod restored;
pub(crate) mod standard_services;
mod wake_probe;

pub use builder::NodeBuilder;
pub use error::StartError;
pub use link_thread::LinkThread;
pub use migrate::Migration;
pub use offline::{RestingBackup, replace_damaged_log};
pub use resting_fault::RestingFault;
pub use restored::Restored;
