//! The cluster as a whole: which nodes are its members, and what they own together.
//!
//! All of it is agreed on in rows of the cluster's first map. There is no second quorum. Each node follows the views (`follower`), keeps its own
//! row (`announcer`) and probes others (`watchman`). The leader of the map lets nodes in and ends those that others do not reach
//! (`steward`).
#![cfg_attr(doctest, doc = include_str!("../../../docs/cluster.md"))]

mod announcer;
mod chronicle;
mod departure;
mod follower;
mod founded_services;
mod founding;
mod handle;
mod identification;
mod joining;
mod keepers;
mod known;
mod labels;
mod memory;
mod problems;
mod registrar;
mod relief;
mod rows;
mod status;
mod steward;
mod view;
mod watchman;
mod words;

pub use departure::DepartureError;
pub(crate) use founded_services::FOUNDER_KEYS;
pub use handle::Cluster;
pub(crate) use identification::IDENTITY_KEY;
pub use joining::Entry;
pub(crate) use labels::{belongs_to, check_owner, check_stopped, read_identity, write_identity, write_owner};
pub(crate) use memory::remembered_members;
pub use status::ClusterStatus;
pub use view::{ClusterMember, MemberState, View};
