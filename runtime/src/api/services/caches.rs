//! Caches that the nodes of a cluster share. The manual's page "Guarantees" says what they promise.
//!
//! [`ClusterCache`] has typed keys and values, and [`ByteCache`] has bytes.

pub use synod_cluster::caches::{
    ByteCache, CacheError, CacheOptions, ClusterCache, Hit, KEY_BYTES_MAX, KeyCursor, Life, LocalEntries,
    Lookup, Mutation, Precondition, Stamp, VALUE_BYTES_MAX,
};
