//! Retries: how long to wait between attempts, and the loop that repeats a request to an actor.

mod attempts;
mod backoff;
mod resolver;

pub use attempts::{AttemptError, Retry};
pub use backoff::Backoff;
pub use backoff::Pauses;
pub use resolver::Resolver;
