//! The gateway over a map in memory: every route, status and header; and once over a socket.

mod added_routes;
mod conditions;
mod http;
mod memory;
mod nodes;
mod rights;
mod socket;
mod tls;
