//! Typed rows in the cluster's first map, for the few facts that all nodes of a service have to agree on.
//!
//! [`Rows`] reads, updates and watches them on any node. Every voter keeps them in memory, so bulk data belongs elsewhere.

pub use synod_cluster::rows::{RowChange, Rows, RowsError};
