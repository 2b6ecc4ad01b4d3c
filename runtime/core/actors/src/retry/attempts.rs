//! [`Retry`]: the loop that repeats a request until it succeeds, must not be repeated, or reaches its deadline.

use std::time::Duration;

use synod_wire::error::{AskError, Outcome};
use tokio::time::Instant;

use crate::overload::RequestMark;
use crate::retry::backoff::Pauses;
use crate::retry::resolver::Resolver;

/// The failure of one attempt.
pub trait AttemptError: Copy {
    /// Whether the attempt may have taken effect.
    fn outcome(self) -> Outcome;

    /// Whether another attempt may succeed.
    fn is_passing(self) -> bool;

    /// The same cause with the outcome of all attempts.
    #[must_use]
    fn with_outcome(self, outcome: Outcome) -> Self;
}

impl AttemptError for AskError {
    fn outcome(self) -> Outcome {
        self.outcome
    }

    fn is_passing(self) -> bool {
        self.cause.is_passing()
    }

    fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }
}

/// The attempts of one request.
pub struct Retry {
    until: Instant,
    pauses: Pauses,
    is_repeatable: bool,
    /// Of all attempts so far.
    outcome: Outcome,
}

impl Retry {
    /// Repeats only what was not executed, and begins no retry after `until`.
    #[must_use]
    pub const fn new(until: Instant, pauses: Pauses) -> Self {
        Self { until, pauses, is_repeatable: false, outcome: Outcome::NotExecuted }
    }

    /// Also repeats what may have been executed.
    #[must_use]
    pub const fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// Calls `send` with one target after the other. `send` has to end by the request's deadline.
    ///
    /// The error has the cause of the last attempt. Its outcome is unknown if that of any attempt was.
    pub async fn run<E: AttemptError, R: Resolver<E>, T, F: Future<Output = Result<T, E>>>(
        mut self,
        mut resolver: R,
        mut send: impl FnMut(R::Target) -> F,
    ) -> Result<T, E> {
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
                Some(_) | None => return Err(failure.with_outcome(self.outcome)),
            }
        }
    }

    /// `None` if the request must not be repeated.
    fn pause_after(&mut self, failure: impl AttemptError) -> Option<Duration> {
        if failure.outcome() == Outcome::Unknown {
            self.outcome = Outcome::Unknown;
        }
        let is_safe = self.is_repeatable || self.outcome == Outcome::NotExecuted;
        // A second attempt would not be the request's first call, so it could not be refused.
        let is_refused = RequestMark::is_current_refused();
        (is_safe && failure.is_passing() && !is_refused).then(|| self.pauses.take())
    }
}
