//! The HTTP client of the commands: connections, tokens, and attempts until a deadline.
//!
//! Every write carries an `Idempotency-Key`, so an attempt whose answer was lost may be made again, at the same node or another.

mod connection;
mod events;
mod retry;
mod token;

#[cfg(test)]
mod tests;

pub(crate) use connection::{Connection, GroupOption};
pub(crate) use events::{Parser, ServerEvent};
pub(crate) use retry::{Client, TimeLimit};
pub(crate) use synod_cli_core::client::*;
