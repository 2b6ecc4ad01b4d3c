//! Entities on three nodes in virtual time: what they keep, and what becomes of messages while nodes fail.

mod backup;
mod backup_advice;
mod duplicates;
mod feed_sink;
mod feeds;
mod idempotency;
mod inspection;
pub(crate) mod ledger;
mod limits;
mod order;
mod passivation;
mod persistence;
mod pool_site;
mod pools;
mod rebalancing;
mod recovery;
mod reminders;
mod shared_requests;
mod sweep;
mod tape;
mod transfers;
mod transient;
mod upgrade;
mod versions;
mod workflows;
mod world;
