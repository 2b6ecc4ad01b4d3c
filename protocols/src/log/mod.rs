//! Types that all replicated logs share: entries, positions and snapshot metadata.
//!
//! No protocol rule stands here; how entries are chosen is the business of the columns.

mod entries;
mod entry;
mod memory;
mod outline;
mod place;
mod position;
mod terms;

pub use entries::Entries;
pub use entry::{Body, Entry, SessionTag, SnapshotMeta};
pub use memory::MemoryLog;
pub use outline::Outline;
pub use place::{NoRecord, Place, Placed};
pub use position::Position;
pub use terms::Terms;
