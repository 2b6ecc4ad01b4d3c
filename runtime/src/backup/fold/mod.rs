//! Folds a base and its segments into an ordinary backup. It blocks, and needs no node.
//!
//! Segments are in the order of time, and a backup is in the order of groups. So the entries wait in a temporary file,
//! and only one group is in memory at a time.

mod entry_spool;
mod folding;
mod later_history;
mod sections;

pub use folding::{BackupFold, FoldReport, uncovered_parts};
