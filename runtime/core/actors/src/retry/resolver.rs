//! [`Resolver`]: the choice of a target for each attempt of one request.
//!
//! A balancer or breaker is a resolver. It serves one request and is dropped with it, so it can hold a guard such as a permit.

use std::time::Duration;

use synod_wire::error::AskError;
use tokio::time::{Instant, sleep};

/// Finds the targets of one request.
#[expect(async_fn_in_trait, reason = "the loop is generic, so its future is `Send` where the resolver's is")]
pub trait Resolver<E = AskError> {
    /// The receiver of an attempt.
    type Target;

    /// The target of the next attempt, by `until` at the latest. An error counts as a failed attempt.
    async fn resolve(&mut self, until: Instant) -> Result<Self::Target, E>;

    /// Receives the result of the attempt at the last target.
    fn report(&mut self, _result: Result<(), E>) {}

    /// Waits before the next attempt. Returns `false` if that would not begin before `until`.
    async fn wait(&mut self, pause: Duration, until: Instant) -> bool {
        let is_in_time = Instant::now() + pause < until;
        if is_in_time {
            sleep(pause).await;
        }
        is_in_time
    }
}
