//! Retries: how long to wait between attempts, and the loop that repeats a request to an actor.

mod backoff;

pub use backoff::Backoff;
pub(crate) use backoff::Pauses;
