//! Actors with bounded mailboxes, the links that carry their messages between nodes, and the cache in memory.
//!
//! | module | job |
//! |---|---|
//! | `actor` | spawns, finds, calls and supervises actors |
//! | `links` | what may be sent to each peer, and the requests that wait for its answers |
//! | `inbound` | hands arriving frames to mailboxes and protocols |
//! | `overload` | decides when a queue is overloaded, and which request is refused |
//! | `env` | the clock, threads, network and disk of a node, which a simulation replaces |
//! | `cache` | a cache that needs no node |
//!
//! This crate never waits for a majority, and never replicates or stores an actor's state.
//!
//! Programs use it through the crate `synod`. Its other public items serve the crates of synod, and change in any release.
#![allow(missing_docs)]

pub mod actor;
pub mod actor_instances;
pub mod boxed_join;
pub mod cache;
pub mod entity_name;
pub mod env;
pub mod idle_time;
pub mod inbound;
pub mod links;
mod log_throttle;
pub mod overload;
pub mod retry;
pub mod wait_graph;

// The derives name `::synod::internal`, which the crate `synod` has for all crates above it.
extern crate self as synod;
mod internal {
    pub(crate) use crate as actors;
    pub(crate) use ::actix;
    pub(crate) use synod_macros::{Wire, interface, omit as for_entities};
    pub(crate) use synod_wire as wire;
}
