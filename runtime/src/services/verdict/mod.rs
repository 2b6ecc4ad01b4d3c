//! One verdict on the cluster: its problems, and the nodes that may stop.
//!
//! Each service reports [facts](crate::node::Service::facts) and [problems](crate::node::Service::problems).
//! [`Node::verdict`](crate::Node::verdict) collects those of all members, and a function without I/O judges them.
//! A missing fact is unknown, and never counts as well. Nodes send facts only when they are asked.

mod copies;
mod copy_findings;
mod finding;
mod gauges;
mod judgement;
mod link_graph;
mod load_findings;
mod node_findings;
mod replacement;
mod slow_findings;
mod survey;

pub use crate::services::cluster_facts::ClusterFacts;
pub use finding::Finding;
pub(crate) use gauges::show_verdict;
pub use judgement::{Absence, Verdict};
