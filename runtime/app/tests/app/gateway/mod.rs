//! The HTTP API of real nodes.

mod added_routes;
mod entity_admin;
mod feeds;
mod indexes;
mod node;
mod owners;
mod renamed_kinds;
mod workflows;
