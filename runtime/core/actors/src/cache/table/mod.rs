//! The entries of a cache in memory, with their eviction, expiry and tags.

pub(crate) mod expiry;
pub(crate) mod invalidation;
pub(crate) mod lifespan;
pub(crate) mod reading;
pub(crate) mod row;
pub(crate) mod segment;
pub(crate) mod shadow;
pub(crate) mod spinning;
pub(crate) mod store;
pub(crate) mod tags;
