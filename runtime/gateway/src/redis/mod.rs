//! The Redis protocol on the replicated maps and the caches, for Redis clients. `runtime/docs/redis.md` says what works and what differs.
//!
//! `frame` and `reply` are the protocol, `table` lists the commands. Those on keys (`strings`, `keys`, `hashes`) are plain functions on a `view`;
//! `database` reads what they need and `commit`s what they write. `cached` does both for a cache. `broker` carries messages between nodes.

mod audience;
mod backend;
mod batch;
mod broker;
mod cached;
mod catalogue;
mod command;
mod commit;
mod connection;
mod cursors;
mod database;
mod databases;
mod direct;
mod expiry;
mod frame;
#[cfg(test)]
mod frame_tests;
mod glob;
mod hash;
mod hashes;
mod interpreters;
mod introduction;
mod job;
mod keys;
mod known;
mod lanes;
mod listener;
mod number;
mod outbox;
mod pipeline;
mod queue;
mod refusal;
mod reply;
mod scan;
mod scope;
mod script;
mod session;
mod socket;
mod strings;
mod subscriptions;
mod table;
mod turns;
mod view;
mod watch;

pub use listener::{RedisError, RedisListener, RedisOptions};
