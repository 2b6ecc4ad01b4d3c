//! Finds the client of a request, by a token of the node's file or by a JWT.

pub(crate) mod identity;
