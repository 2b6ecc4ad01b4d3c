//! The decisions of self-repair: which member is fenced, when one has been down for too long, and which member gets its vote.
//!
//! `Placement::replace_hosts` decides about its shards.

mod downtime;
mod fences;
mod votes;

pub use downtime::Downtime;
pub use fences::BrokenLinks;
pub use votes::{RepairMember, RepairRoster, RepairStanding, VotePlan};
