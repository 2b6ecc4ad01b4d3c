//! The stores of one node: it follows the catalogue, hosts a machine for each store, and passes requests to it.
//!
//! Nothing here decides who keeps which keys. That is in `ring`.

mod announcer;
mod causal;
mod controller;
mod hosted_store;
mod local_stores;
mod meters;
mod peers;
mod quorum;
mod request;
mod saved;
mod status;
mod strong;
mod writers;

pub(crate) use announcer::announce;
pub(crate) use controller::Controller;
pub(crate) use hosted_store::HostedStore;
pub(crate) use local_stores::{LocalStores, StoreEntry};
pub(crate) use peers::{list_keys, survey};
pub(crate) use request::KeyRequest;
pub(crate) use status::{CausalPage, ListedKey, ReplicaStatus};
pub(crate) use strong::StrongStore;
