//! Transactions: messages to several entities that take effect together or not at all.
//!
//! [`synod_protocols::shard::transaction`] has the rules. A transaction passes between shards only through their outboxes, so failovers and
//! backups treat it as any send.

mod attempts;
pub(crate) mod calls;
mod checks;
pub(crate) mod division;
pub(crate) mod erased_entities;
pub(crate) mod error;
pub(crate) mod handling;
pub(crate) mod include;
pub(crate) mod inspection;
pub(crate) mod intent;
mod kept_reply;
mod legacy;
mod link;
pub(crate) mod link_turn;
mod retries;
mod retry_match;
pub(crate) mod typed;
