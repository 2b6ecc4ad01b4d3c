//! Tests of the registry, of calls and of the configuration centre on whole nodes.

mod calls;
mod config;
mod registry;
mod world;
