//! The node, the driver that runs protocols on it, and the services that nodes provide together.
//!
//! `node` has the handle and the configuration. `driver` steps protocols, writes their logs and sends their messages. `replicated` makes a Raft
//! group of a state machine, and `kv` is the first such machine: the map. Most other folders are one service each, built on that map.
//!
//! This crate never makes a decision of a protocol, which belongs in `synod-protocols`. It knows no entities, and does not start a node.
//!
//! Programs use it through the crate `synod`. Its other public items serve the crates of synod, and change in any release.
#![allow(missing_docs)]

mod actor_list;
pub mod backup_parts;
pub mod caches;
mod change_acceptance;
pub mod cluster_facts;
pub mod driver;
pub mod file_backing;
pub mod groups;
pub mod hosting;
pub mod kv;
pub mod limits;
pub mod locks;
pub mod members;
pub mod monitors;
pub mod names;
pub mod node;
pub mod queue_error;
pub mod queues;
pub mod registers;
pub mod replicated;
pub mod row_requests;
pub mod rows;
pub mod schema_rows;
mod serde_state_machine;
mod service_error;
pub mod singletons;
mod state_machine;
pub mod state_machines;
pub mod stopped_replica;
pub mod topics;
pub mod transient;

pub use actor_list::{ActorList, ListedActor};
pub use driver::Frozen;
pub use node::{Drain, Service};
pub use serde_state_machine::SerdeStateMachine;
pub use service_error::ServiceError;
pub use state_machine::{Applied, ClientCheck, Objection, StateMachine, decode_command};
pub use synod_protocols::Outcome;
pub use synod_protocols::raft::{Duty, Flaw, Member, Membership, Role, Status};

// The derives name `::synod::internal`, which the crate `synod` has for all crates above it.
extern crate self as synod;
mod internal {
    pub(crate) use ::actix;
    pub(crate) use synod_actors as actors;
    pub(crate) use synod_macros::omit as for_entities;
    pub(crate) use synod_wire as wire;
}
