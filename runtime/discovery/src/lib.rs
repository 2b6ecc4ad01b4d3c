//! Services find, balance and protect each other: the registry, calls by name, and the configuration centre.

pub mod calls;
pub mod config;
pub mod consul;
#[cfg(feature = "dns")]
pub mod dns;
pub mod registry;
pub mod routes;
