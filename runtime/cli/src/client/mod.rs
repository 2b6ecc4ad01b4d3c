//! The HTTP client of the commands: attempts until a deadline.
//!
//! Every write carries an `Idempotency-Key`, so an attempt whose answer was lost may be made again, at the same node or another.

mod events;
mod retry;

#[cfg(test)]
mod tests;

pub(crate) use events::{Parser, ServerEvent};
pub(crate) use retry::{Client, TimeLimit};
pub(crate) use synod_commands::client::*;
pub(crate) use synod_commands::connection::{Connection, GroupOption};
