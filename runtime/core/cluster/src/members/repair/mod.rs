//! Self-repair: gives the votes and shards of a member that is down, fenced or unable to store for too long to other members.
//!
//! The leader of the first map marks such a member in a row. The leaders of groups and the hosts of pools act on that row.
//! The member is never removed, so it can return, and services that it may hold a last copy of keep its place.

pub(crate) mod row;
pub(crate) mod state;
