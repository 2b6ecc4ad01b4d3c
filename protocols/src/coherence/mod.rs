//! A cache that several nodes share: one owner for each key, one load at a time, and near copies of bounded age.
//!
//! The nodes agree on a [`Roster`] through a linearizable register, which is not part of this module. Neither are placement and eviction.
//! Owners hold leases (Gray and Cheriton, SOSP 1989). Loads hold tickets (Nishtala et al., "Scaling Memcache at Facebook", NSDI 2013, §3.2.1).
//!
//! [`Coherence`] is no [`Protocol`](crate::Protocol), because hits run on the caller's thread and borrow the value.

mod calls;
mod machine;
mod message;
mod near;
mod owned_entries;
mod ownership_lease;
mod removals;
mod roster;
mod store;

pub use calls::{CallFailure, Route};
pub use machine::{Coherence, Config, Lookup, Output};
pub use message::{
    Hit, KEY_BYTES_MAX, Life, Message, Mutation, Precondition, Request, Response, Stamp, VALUE_BYTES_MAX,
};
pub use ownership_lease::{OWNER_LEASE, OwnerOfKey};
pub use removals::removal_prefix;
pub use roster::{CacheHost, HOSTS_MAX, Roster, RosterEpoch};
pub use store::{Item, ItemStore};
