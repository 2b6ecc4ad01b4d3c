//! The parts of HTTP messages that the server, the handler and the upstream client share.

pub(crate) mod body;
pub(crate) mod cutoff;
pub(crate) mod error;
pub(crate) mod framing;
pub(crate) mod grpc;
pub(crate) mod hop_by_hop;
pub(crate) mod loopback;
pub(crate) mod path;
pub(crate) mod scheme;
pub(crate) mod streams;
pub(crate) mod upload;
