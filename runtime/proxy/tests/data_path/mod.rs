//! The server and the upstream client on real sockets, with a handler that sends everything to one instance.

pub(crate) mod harness;
mod http2;
mod limits;
mod messages;
pub(crate) mod node;
mod paths;
mod pool;
mod streams;
