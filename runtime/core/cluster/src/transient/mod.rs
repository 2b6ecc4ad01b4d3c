//! Transient entities: actors with ids that the ring places, started by their first message and stopped when idle.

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
