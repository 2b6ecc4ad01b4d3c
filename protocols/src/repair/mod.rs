//! The decisions of self-repair: which member is fenced or slow, when one has been down for too long, and which member gets its vote.
//!
//! `Placement::replace_hosts` decides about its shards.

mod delays;
mod downtime;
mod fences;
mod slow_nodes;
mod votes;

pub use delays::{Delays, SlowCause};
pub use downtime::Downtime;
pub use fences::BrokenLinks;
pub use slow_nodes::{SlowMarks, SlowNodes};
pub use votes::{RepairMember, RepairRoster, RepairStanding, VotePlan};
