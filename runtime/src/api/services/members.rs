//! The cluster as a whole: which nodes are its members, and what they own together.
//!
//! All of it is agreed on in rows of the cluster's first map. There is no second quorum. Each node follows the views (`follower`), keeps its own
//! row (`announcer`) and probes others (`prober`). The leader of the map lets nodes in and ends those that others do not reach
//! (`coordinator`).

pub use synod_cluster::members::{
    Cluster, ClusterMember, ClusterStatus, DepartureError, Entry, FailureDetector, MemberState, TrustChange,
    UpgradeError, View,
};
