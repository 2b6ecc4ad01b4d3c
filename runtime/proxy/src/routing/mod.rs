//! The routes in force on a node, the way of a request through them, and what operators see of them.

mod access_log;
pub(crate) mod admin;
mod caching;
mod carried_counts;
mod client_limits;
mod event_streams;
pub(crate) mod handler;
mod live_table;
mod metrics;
mod program_check;
pub(crate) mod reports;
pub(crate) mod service;
mod strict_mark;
pub(crate) mod trace_headers;
