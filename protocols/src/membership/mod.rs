//! Decides which unreachable nodes leave the cluster.
//!
//! A pure decision over what observers report: the same reports give the same answer on every node. It changes nothing itself. After Suresh
//! and others: Stable and Consistent Membership at Scale with Rapid (ATC 2018), §4.2.

mod accusations;
mod cut;

pub use accusations::Accusations;
pub use cut::{Cut, CutDetector};
