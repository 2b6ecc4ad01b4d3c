//! One verdict on the cluster: its problems, and the nodes that may stop.
//!
//! Each service reports [facts](crate::node::Service::facts) and [problems](crate::node::Service::problems).
//! [`Node::verdict`](crate::node::NodeOperations::verdict) collects those of all members, and a function without I/O judges them.
//! A node that sends no facts never counts as healthy. Nodes send facts only when they are asked.

pub use crate::health::{Absence, Finding, Verdict};
