//! Services composed of protocols: thin typed handles over machines that a driver hosts.
//!
//! Each stands in a folder of its own, with its part of [`Node`](crate::Node), its errors, settings and metrics.
//! It registers with [`Node::add_service`](crate::Node::add_service). The manual's page "Add a feature to synod" lists the steps for a new one.

pub mod backup;
pub mod caches;
pub mod entities;
pub mod groups;
pub mod kv;
pub mod locks;
pub mod members;
pub mod names;
pub mod queues;
pub mod registers;
pub mod replicated;
pub mod rows;
pub mod singletons;
pub mod topics;
pub mod transient;
pub mod verdict;

pub use synod_cluster::{
    ActorList, Applied, ClientCheck, Drain, Duty, Flaw, Frozen, ListedActor, Member, Membership, Objection,
    Outcome, Role, SerdeStateMachine, Service, ServiceError, StateMachine, Status, decode_command,
};
