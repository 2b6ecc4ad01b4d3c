//! A local cache: bounded, concurrent, with expiry and one load for all that ask. It needs no node; the manual's page "Cache in one process" describes it.

mod backed;
mod builder;
mod call;
mod error;
mod loading;
mod local;
mod options;
mod refresh;
mod removal;
mod statistics;
mod sweeper;
mod time;

mod table;
#[cfg(test)]
mod tests;

pub use backed::{BackedCache, BackingStore, CacheWriteError, WriteBehind, WriteMode};
pub use builder::CacheBuilder;
pub use error::LoadError;
pub use local::Cache;
pub use removal::RemovalCause;
pub use statistics::CacheStatistics;
pub use synod_protocols::cache::Eviction;
