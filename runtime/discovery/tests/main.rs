//! Tests of the registry, of calls and of the configuration centre on whole nodes.

mod config;
mod registry;
mod world;
