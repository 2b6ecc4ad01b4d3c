//! The services that nodes provide together: entities, replicated state machines, the map, locks, topics, queues and others.
//!
//! A service of your own implements [`Service`], and registers with [`Node::add_service`](crate::Node::add_service).

pub mod backup;
pub mod caches;
pub mod entities;
pub mod groups;
pub mod kv;
pub mod limits;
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
