//! Tests of the registry, of calls and of the configuration centre on whole nodes.

mod calls;
mod config;
mod consul;
#[cfg(feature = "dns")]
mod dns;
mod registry;
mod world;
