//! Groups of the key-value map that come and go while the cluster runs, each with its own log, leader and members.
//!
//! The cluster's first map lists the groups. Each node starts the listed groups of which it is a member, and removes the others.

pub use synod_cluster::groups::{GroupError, Groups, Listed};
