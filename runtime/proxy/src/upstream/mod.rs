//! The client side of the gateway: pooled connections of one worker thread to instances. It chooses no instance.

pub(crate) mod client;
pub(crate) mod outbound;
mod pool;
mod repeated_write;
mod replay;
mod socket;
pub(crate) mod tls;
