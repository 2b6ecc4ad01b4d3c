//! Lets shards go on that lost their majority for good, in a cluster that runs.
//!
//! Any member collects a `report` of each replica, reaches a `verdict`, and writes it into the placement (`coordinator`). The chosen host then makes
//! its replica the only voter (`install`), and ordinary moves add the other two.

pub(crate) mod coordinator;
pub(crate) mod install;
mod report;
pub(crate) mod verdict;
