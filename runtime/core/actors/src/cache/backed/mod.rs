//! A cache in front of a backing store: it reads through, and writes through, around or behind.

mod backing;
mod behind;
mod handle;
mod locks;
mod mode;
mod queue;

pub use backing::{BackingStore, CacheWriteError};
pub use handle::BackedCache;
pub use mode::{WriteBehind, WriteMode};
