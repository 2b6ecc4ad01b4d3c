//! Services composed of protocols: thin typed handles over machines that a driver hosts.
//!
//! Each stands in a folder of its own, with its part of [`Node`](crate::Node), its errors, settings and metrics.
//! It registers with [`Node::add_service`](crate::Node::add_service). The manual's page "Add a feature to synod" lists the steps for a new one.

mod actor_list;
pub mod backup;
pub(crate) mod backup_parts;
pub mod caches;
mod cluster_facts;
mod disk_monitor;
pub mod entities;
mod error;
mod file_backing;
pub mod groups;
mod hosting;
pub mod kv;
pub mod locks;
pub mod members;
pub mod names;
#[doc(hidden)]
pub mod offline;
mod queue_error;
pub mod queues;
pub mod registers;
pub mod replicated;
pub(crate) mod row_requests;
pub mod rows;
mod serde_state_machine;
pub mod singletons;
mod standard;
mod state_machine;
mod state_machines;
pub(crate) mod stopped_replica;
pub mod topics;
pub mod transient;
pub mod verdict;
mod work_monitor;

pub use crate::driver::Frozen;
pub use crate::node::{Drain, Service};
pub use actor_list::{ActorList, ListedActor};
pub use error::ServiceError;
pub use serde_state_machine::SerdeStateMachine;
pub(crate) use standard::start_all;
pub use state_machine::{Applied, ClientCheck, Objection, StateMachine, decode_command};
#[doc(hidden)]
pub use state_machines::ProgramMachines;
pub use synod_protocols::Outcome;
pub use synod_protocols::raft::{Duty, Flaw, Member, Membership, Role, Status};
