//! Caches that the nodes of a cluster share. The manual's page "Guarantees" says what they promise.
//!
//! [`synod_protocols::coherence`] decides. `engine` holds that machine, `traffic` carries its messages, and `roster` keeps its list of hosts
//! in the first map. `ByteCache` and `ClusterCache` are the handles.

mod engine;
mod error;
mod key;
mod key_names;
mod loading;
mod meters;
mod node;
mod options;
mod raw;
mod roster;
mod table;
mod traffic;
mod typed;
mod value_format;
mod value_type;

pub use engine::LocalEntries;
pub use error::CacheError;
pub(crate) use node::cache_names;
pub use options::CacheOptions;
pub use raw::{ByteCache, KeyCursor};
pub use synod_protocols::coherence::{
    Hit, KEY_BYTES_MAX, Life, Lookup, Mutation, Precondition, Stamp, VALUE_BYTES_MAX,
};
pub use typed::ClusterCache;
