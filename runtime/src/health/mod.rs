//! One verdict on the cluster: its problems, and the nodes that may stop.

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
pub(crate) mod survey;

pub use finding::Finding;
pub(crate) use gauges::show_verdict;
pub use judgement::{Absence, Verdict, judge};

pub use replacement::replace_member;
pub(crate) use survey::verdict;
pub use survey::{recent_verdict, verdict_within};
