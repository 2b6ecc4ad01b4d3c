//! Feeds: the latest events of a kind in each shard, and the projections that read them. A feed is no archive.
//!
//! It adds no format to logs or snapshots: `records` are ordinary changes to names that no entity can have. The shard's owner appends to them
//! (`tail`), and `reader` takes only what the log has applied. The page `docs/reference/guarantees.md` says what readers may rely on.

pub(crate) mod batch;
pub(crate) mod declaration;
mod gathering;
mod isolation;
pub(crate) mod offset;
pub(crate) mod owned_feeds;
pub(crate) mod projection;
pub(crate) mod reader;
pub(crate) mod records;
pub(crate) mod registry;
pub(crate) mod runner;
pub(crate) mod tail;
