//! `synod hash`: the owners of keys on a consistent-hash ring.

pub(crate) mod command;
pub(crate) mod node_file;
