//! The HTTP server: its start and stop, connections, and the middleware around all routes.

pub(crate) mod connection_limit;
pub(crate) mod connections;
pub(crate) mod failing_routes;
pub(crate) mod lifecycle;
pub(crate) mod middleware;
pub(crate) mod request_counter;
pub(crate) mod request_load;
pub(crate) mod request_span;
