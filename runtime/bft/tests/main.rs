//! Tests of `synod-bft` on whole nodes.

mod backup;
mod counter;
mod files;
mod health;
mod impostors;
mod members;
mod replication;
mod requests;
#[expect(dead_code, reason = "the runtime's tests use the rest")]
#[path = "../../tests/sim_nodes.rs"]
mod sim_nodes;
mod world;
