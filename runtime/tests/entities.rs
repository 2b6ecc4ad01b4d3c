//! Entities on three nodes in virtual time: what they keep, and what becomes of messages while nodes fail.

#[path = "entities/copies.rs"]
mod copies;
#[allow(dead_code, reason = "other tests use the rest")]
#[path = "nodes/ground.rs"]
mod ground;
#[path = "entities/keeping.rs"]
mod keeping;
#[path = "entities/ledger.rs"]
mod ledger;
#[path = "entities/moving.rs"]
mod moving;
#[path = "entities/sleeping.rs"]
mod sleeping;
#[path = "entities/sweep.rs"]
mod sweep;
#[path = "entities/transfers.rs"]
mod transfers;
#[path = "entities/transient.rs"]
mod transient;
#[path = "entities/world.rs"]
mod world;
