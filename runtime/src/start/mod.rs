//! Puts a node together: identity, threads, log, network, services. Prepares and backs up the directories of nodes that do not run.
//!
//! [`crate::node`] re-exports the public names.

mod builder;
mod earlier_release;
mod error;
mod identity;
mod incarnation;
mod link_thread;
mod migrate;
mod network;
mod offline;
mod origin;
mod production;
mod recovery;
mod resting_fault;
mod restored;
mod wake_probe;

pub use builder::NodeBuilder;
pub use error::StartError;
pub use link_thread::LinkThread;
pub use migrate::Migration;
pub use offline::RestingBackup;
pub use resting_fault::RestingFault;
pub use restored::Restored;
