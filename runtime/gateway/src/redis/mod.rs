//! The Redis protocol on the replicated maps and the caches, for every client that speaks it. `runtime/docs/redis.md` says what works and what differs.
//!
//! `frame` and `reply` are the protocol, `table` lists the commands. Those on keys (`strings`, `keys`, `hashes`) are plain functions on a `view`;
//! `database` reads what they need and `commit`s what they write. `cached` does both for a cache.

mod audience;
mod backend;
mod batch;
mod cache_scan;
mod cached;
mod catalogue;
mod channels;
mod command;
mod commit;
mod connection;
mod database;
mod direct;
mod expiry;
mod frame;
mod glob;
mod hash;
mod hashes;
mod introduction;
mod job;
mod keys;
mod lanes;
mod listener;
mod number;
mod outlet;
mod pipeline;
mod queue;
mod refusal;
mod reply;
mod scan;
mod session;
mod strings;
mod table;
mod turns;
mod view;

pub use listener::{RedisError, RedisListener};
