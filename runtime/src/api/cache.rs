//! A local cache: bounded, concurrent, with expiry and one load for all that ask. It needs no node; the manual's page "Cache in one process" describes it.

pub use synod_actors::cache::{
    BackedCache, BackingStore, Cache, CacheBuilder, CacheStatistics, CacheWriteError, Eviction, LoadError,
    RemovalCause, WriteBehind, WriteMode,
};
