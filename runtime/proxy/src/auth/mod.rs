//! Finds the client of a request, by a token of the node's file or by a JWT.

pub(crate) mod identity;
pub(crate) mod node_login;
pub(crate) mod program_port;
pub(crate) mod sign_in;
