//! Entities on three nodes in virtual time: what they keep, and what becomes of messages while nodes fail.

mod copies;
mod keeping;
mod ledger;
mod moving;
mod sleeping;
mod sweep;
mod transfers;
mod transient;
mod world;
