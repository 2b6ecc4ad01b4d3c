//! [`Retry`]: the loop that repeats a request until it succeeds, must not be repeated, or reaches its deadline.

use std::time::Duration;

use tokio::time::Instant;

use crate::error::{AskError, Outcome};
use crate::retry::backoff::Pauses;
use crate::retry::resolver::Resolver;

/// The attempts of one request.
pub(crate) struct Retry {
    until: Instant,
    pauses: Pauses,
    is_repeatable: bool,
    /// Of all attempts so far.
    outcome: Outcome,
}

impl Retry {
    /// Repeats only what was not executed, and begins no retry after `until`.
    pub(crate) const fn new(until: Instant, pauses: Pauses) -> Self {
        Self { until, pauses, is_repeatable: false, outcome: Outcome::NotExecuted }
    }

    /// Also repeats what may have been executed.
    pub(crate) const fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// Calls `send` with one target after the other. `send` has to end by the request's deadline.
    ///
    /// The error has the cause of the last attempt. Its outcome is unknown if that of any attempt was.
    pub(crate) async fn run<R: Resolver, T, F: Future<Output = Result<T, AskError>>>(
        mut self,
        mut resolver: R,
        mut send: impl FnMut(R::Target) -> F,
    ) -> Result<T, AskError> {
        loop {
            let failure = match resolver.resolve(self.until).await {
                Ok(target) => match send(target).await {
                    Ok(answer) => {
                        resolver.report(Ok(()));
                        return Ok(answer);
                    }
                    Err(failure) => {
                        resolver.report(Err(failure));
                        failure
                    }
                },
                Err(failure) => failure,
            };
            match self.pause_after(failure) {
                Some(pause) if resolver.wait(pause, self.until).await => {}
                Some(_) | None => return Err(AskError { outcome: self.outcome, ..failure }),
            }
        }
    }

    /// `None` if the request must not be repeated.
    fn pause_after(&mut self, failure: AskError) -> Option<Duration> {
        if failure.outcome == Outcome::Unknown {
            self.outcome = Outcome::Unknown;
        }
        let is_safe = self.is_repeatable || self.outcome == Outcome::NotExecuted;
        (is_safe && failure.cause.is_passing()).then(|| self.pauses.take())
    }
}
