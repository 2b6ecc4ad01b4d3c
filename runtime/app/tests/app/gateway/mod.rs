//! The HTTP API and the Redis port of real nodes.

mod added_routes;
mod entity_admin;
mod feeds;
mod indexes;
mod node;
mod owners;
mod redis;
mod renamed_kinds;
mod workflows;
