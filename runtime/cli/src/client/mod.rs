//! The command line's end of HTTP: where the nodes are, one attempt, and attempts until a deadline.
//!
//! Every write carries an `Idempotency-Key`, so an attempt whose answer was lost may be made again, at the same node or another.

mod connection;
mod events;
mod retry;
mod token;

#[cfg(test)]
mod tests;

pub(crate) use connection::{Connection, Whose};
pub(crate) use events::{Parser, Sent};
pub(crate) use retry::{Client, Patience};
pub(crate) use synod_cli_core::client::*;
