//! The driver's frames to and from peers, and its watches of their nodes.

pub(crate) mod frame;
pub(crate) mod links;
pub(crate) mod peer_watches;
