//! Transient entities: actors with ids that the ring places, started by their first message and stopped when idle.
//!
//! They keep nothing and have no group. Each host has one `lobby` for a kind, and the lobbies form a group of names. Senders hash the id onto the
//! lobbies that they reach (`hosts`). Two nodes that reach different hosts may start the same entity twice.

mod backlog;
mod hosts;
mod lobby;
mod node;
mod relay;
mod router;
mod words;

pub use lobby::TransientOptions;
pub use relay::{Relay, Relays};
pub(crate) use router::Router;
