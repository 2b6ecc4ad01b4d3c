//! Limits for the calls of the whole cluster to an outside service, by key.
//!
//! Each limit has one gate, which runs on one of the nodes that use the limit. Permits live in memory, so a crash or an erasure leaks none.

pub use synod_cluster::limits::{Limit, LimitError};
