//! The tests of traces: simulated and real nodes export to a collector on loopback.

mod actors;
mod collector;
mod entities;
mod export;
mod http;
#[path = "../../../app/tests/app/real_node.rs"]
mod real_node;
