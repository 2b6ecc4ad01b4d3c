//! One client's connection: its socket, its session, and the order in which its commands run.

pub(crate) mod batch;
pub(crate) mod cache_fast_path;
pub(crate) mod connection;
pub(crate) mod handshake;
pub(crate) mod multi;
pub(crate) mod pipeline;
pub(crate) mod session;
pub(crate) mod socket;
pub(crate) mod watched_keys;
