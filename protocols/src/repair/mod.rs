//! The decisions of self-repair: when a member has been down for too long, and which member gets its vote.
//!
//! `Placement::replace_hosts` decides about its shards.

mod downtime;
mod votes;

pub use downtime::Downtime;
pub use votes::{RepairMember, RepairRoster, RepairStanding, VotePlan};
