//! The server side of the gateway: it accepts connections, checks and normalises requests, and calls a handler. It knows no routes.

mod activity;
mod address_limit;
mod admission;
mod connection;
mod exchange;
mod forwarding;
mod half_close;
pub(crate) mod handler;
mod lengths;
pub(crate) mod lifecycle;
pub(crate) mod metrics;
mod socket;
pub(crate) mod tls;
mod worker;
