//! The local cache in front of a slow store, in virtual time: refreshes, stale values, the three ways to write, and hit ratios.

#[path = "local_cache/database.rs"]
mod database;
#[path = "local_cache/hits.rs"]
mod hits;
#[path = "local_cache/refresh.rs"]
mod refresh;
#[path = "local_cache/writes.rs"]
mod writes;
