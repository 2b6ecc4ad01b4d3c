//! The settings of a node's log on its disk.

pub use synod_storage::LogOptions;
