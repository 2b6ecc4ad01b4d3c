//! The integration tests of the gateway, in one binary. A new file in this folder needs a line here.

mod added_routes;
mod entity_admin;
mod feeds;
mod node;
mod owners;
mod redis;
mod workflows;
