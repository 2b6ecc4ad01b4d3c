//! The cluster as a whole: which nodes are its members, and what they own together.
//!
//! The members are rows of the cluster's first map, so a change needs a majority of that map's voters. Each node probes other nodes.
//! The map's leader admits new nodes, and marks as down those that the others cannot reach.

pub use synod_cluster::members::{
    Cluster, ClusterMember, ClusterStatus, DepartureError, Entry, FailureDetector, MemberState, TrustChange,
    UpgradeError, View,
};
