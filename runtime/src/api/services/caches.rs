//! Caches that the nodes of a cluster share. The manual's page "Guarantees" says what they promise.
//!
//! [`synod_protocols::coherence`] decides. `engine` holds that machine, `traffic` carries its messages, and `roster` keeps its list of hosts
//! in the first map. [`ByteCache`] and [`ClusterCache`] are the handles.

pub use synod_cluster::caches::{
    ByteCache, CacheError, CacheOptions, ClusterCache, Hit, KEY_BYTES_MAX, KeyCursor, Life, LocalEntries,
    Lookup, Mutation, Precondition, Stamp, VALUE_BYTES_MAX,
};
