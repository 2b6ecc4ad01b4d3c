//! The integration tests of the runtime, in one binary. A new file in this folder needs a line here.

mod actors;
mod application;
mod blocked_threads;
mod compared_replicas;
mod costs;
mod entities;
mod groups;
mod lifetime;
mod local_cache;
mod nodes;
mod operator;
mod ownership;
mod quic_nodes;
mod readback;
mod repair;
mod replicated;

// What the tests share.
mod captured_log;
#[path = "services/counter.rs"]
mod counter;
mod recorded;
mod seeds;
#[path = "nodes/setup.rs"]
mod setup;
mod sim_nodes;
