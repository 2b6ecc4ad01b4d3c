//! The graph of the links between nodes, and the failures that would split it.
//!
//! It sends no probes of its own. Each link has keep-alives, so every node already has the state and round-trip time of its links.

mod connectivity;
mod figures;
mod monitor;
mod report;
mod survey;

pub use figures::{Figures, NODES_MAX};
pub use monitor::{articulation_points, observe, routes, start};
pub use report::{Topology, TopologyEdge, TopologyNode, TopologyState, Way};
