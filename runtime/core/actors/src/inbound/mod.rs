//! Passes what arrives over a node's links to its actors and protocols.
//!
//! Stands above both: the links ([`crate::links`]) and the actors know nothing of it. An actor system starts here.

mod delivery;
mod demultiplexer;
mod frame_groups;
mod large_messages;
mod start;
mod sweeper;
mod tracked_stream;

pub use start::SystemError;
