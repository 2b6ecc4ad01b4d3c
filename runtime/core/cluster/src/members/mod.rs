//! The cluster as a whole: which nodes are its members, and what they own together.
//!
//! All of it is agreed on in rows of the cluster's first map. There is no second quorum. Each node follows the views (`follower`), keeps its own
//! row (`announcer`) and probes others (`prober`). The leader of the map lets nodes in and ends those that others do not reach
//! (`coordinator`).

mod broadcast;
mod closure;
mod delays;
mod departure;
pub mod facts_server;
mod failure_detector;
mod fencing;
mod founded_services;
mod founding;
mod handle;
mod joining;
mod labels;
mod leader_drain;
mod local_view;
mod maintenance;
mod messages;
pub mod migration_check;
mod own_reach;
mod problems;
mod recorded_parts;
mod repair;
mod rows;
mod saved_members;
mod server;
mod status;
mod tasks;
pub mod upgrade;
mod view;
mod view_history;

pub use departure::DepartureError;
pub use failure_detector::{FailureDetector, TrustChange};
pub use founded_services::{FOUNDER_KEYS, holders_of_services};
pub use handle::Cluster;
pub use joining::Entry;
pub use labels::{
    STOPPED, belongs_to, check_owner, check_stopped, has_base_level, read_identity, write_base_level,
    write_identity, write_level, write_owner,
};
pub use leader_drain::LeaderDrainError;
pub(crate) use local_view::LocalView;
pub use recorded_parts::{lists_parts, parts_of_overdue};
pub use repair::state::RepairProgress;
pub use rows::PARTS_KEYS;
pub use saved_members::remembered_members;
pub use status::ClusterStatus;
pub use synod_protocols::repair::SlowCause;
pub use tasks::announcer::StaysRemoved;
pub use tasks::identification::IDENTITY_KEY;
pub use upgrade::UpgradeError;
pub use view::{ClusterMember, MemberState, View};
