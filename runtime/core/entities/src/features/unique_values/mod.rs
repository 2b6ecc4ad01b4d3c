//! Values that belong to at most one entity each, on top of transactions.
//!
//! One entity for each value names its owner. The owner's side names that claim, and frees the earlier one by a send.
//! That side is a row of the owner if its kind declares the value (`unique_upkeep`), and otherwise a second entity.
//! So the messages of a change depend on no read, and a retry or a replay gives the same ones.

pub(crate) mod backfill;
pub(crate) mod claim;
pub(crate) mod handle;
pub(crate) mod imported;
