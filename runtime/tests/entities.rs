//! Entities on three nodes in virtual time: what they keep, and what becomes of messages while nodes fail.

mod copies;
mod keeping;
pub(crate) mod ledger;
mod limits;
mod moving;
mod order;
mod reminders;
mod sleeping;
mod sweep;
mod tape;
mod transfers;
mod transient;
mod versions;
mod world;
