//! Tests of the registry, of calls and of the configuration centre on whole nodes.

mod calls;
mod config;
mod consul;
#[cfg(feature = "dns")]
mod dns;
#[path = "../../../app/tests/app/real_node.rs"]
mod real_node;
mod registry;
mod world;
