//! Transient entities: actors with ids that the ring places, started by their first message and stopped when idle.
//!
//! They keep nothing and have no group. Each host has one actor for a kind (`kind_host`), and these form a group of names. Senders hash the id onto the
//! hosts that they reach (`hosts`). Two nodes that reach different hosts may start the same entity twice.

mod backlog;
mod hosts;
mod kind_host;
mod messages;
mod node;
mod relay;
mod router;

pub use kind_host::TransientOptions;
pub use relay::Relay;
pub use relay::Relays;
pub use router::TransientRouter;
