//! A local cache: bounded, concurrent, with expiry and one load for all that ask. It needs no node; the page `cache.md` describes it.
#![cfg_attr(doctest, doc = include_str!("../../docs/cache.md"))]

mod backed;
mod builder;
mod call;
mod clearing;
mod error;
mod expiry;
mod lifespan;
mod loading;
mod local;
mod options;
mod reading;
mod refresh;
mod removal;
mod row;
mod segment;
mod shadow;
mod statistics;
mod store;
mod sweeper;
mod tags;
mod time;

#[cfg(test)]
mod tests;

pub use backed::{BackedCache, BackingStore, CacheWriteError, WriteBehind, WriteMode};
pub use builder::CacheBuilder;
pub use error::LoadError;
pub use local::Cache;
pub use removal::RemovalCause;
pub use statistics::CacheStatistics;
pub use synod_protocols::cache::Eviction;
