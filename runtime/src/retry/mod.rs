//! Retries: how long to wait between attempts, and the loop that repeats a request to an actor.

mod attempts;
mod backoff;
mod resolver;

pub(crate) use attempts::Retry;
pub use backoff::Backoff;
pub(crate) use backoff::Pauses;
pub(crate) use resolver::Resolver;
