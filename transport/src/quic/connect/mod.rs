//! Opens connections: name lookup, dialling and the handshake.

pub(crate) mod dial;
pub(crate) mod handshake;
pub(crate) mod name_lookup;
pub(crate) mod trial;
