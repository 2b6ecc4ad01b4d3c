//! The registry for clients of Consul and for Prometheus, as routes on the operator's port.
//!
//! It has no state of its own. Consul's key-value store, sessions and mesh are refused. The manual's page "Clients of Consul" lists the differences.

mod agent;
mod blocking;
mod catalog;
mod cluster;
mod duration;
mod fields;
mod health;
mod http_sd;
mod json;
mod parameters;
mod registration;
mod table;
mod visibility;

pub use table::routes;
