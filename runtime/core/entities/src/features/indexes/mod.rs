//! Indexes: find the entities of a kind by keys that their states give.
//!
//! An index is rows in each entity's own shard, which change with its turn (`upkeep`). A query asks the shards and merges (`fan_out`).
//! A host answers it with a page (`reading`), its `columns`, or `totals`.
//! The owner of a shard compares all stored keys with the states whenever the index or the program is new (`backfill`).

pub(crate) mod backfill;
mod columns;
mod comparison;
pub(crate) mod fan_out;
pub(crate) mod host;
pub(crate) mod layout;
pub(crate) mod list_query;
mod loading;
pub(crate) mod owned;
pub(crate) mod page;
pub(crate) mod query;
pub(crate) mod raw_query;
pub(crate) mod reading;
pub(crate) mod result;
mod selected_range;
pub(crate) mod spec;
pub(crate) mod stream;
mod totals;
pub(crate) mod upkeep;
