//! The Redis protocol on the replicated maps and the caches, for Redis clients. The manual's page "Redis port" says what works and what differs.
//!
//! The `listener` accepts a `client`, whose requests `protocol` parses. The `commands` on keys are plain functions on a view of the `keyspace`.
//! `storage` reads what they need and commits what they write. The `broker` carries the messages of `pubsub` between nodes.
//!
//! This crate never has tokens or rights of its own, but takes those of `synod-http`.

mod all_databases;
mod backend;
mod client;
mod command_table;
mod commands;
mod cursors;
mod interpreters;
mod keyspace;
mod listener;
mod protocol;
mod pubsub;
mod scan;
mod script;
mod storage;

pub use listener::{RedisError, RedisListener};
