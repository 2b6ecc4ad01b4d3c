//! Bonds between two actors that end together, like Erlang's links.

pub(crate) mod bond;
pub(crate) mod half;
pub(crate) mod server;
