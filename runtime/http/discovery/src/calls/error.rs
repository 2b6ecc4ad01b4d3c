//! The errors of one attempt, of a whole call, and of creating a client.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use synod::error::{AskError, Cause, Outcome};
use synod::internal::actors::overload::RequestMark;
use synod::internal::actors::retry::AttemptError;
use synod_http::HttpError;

/// The error of one attempt, and what it means. `?` turns any error into [`Failure::unknown`].
#[derive(Debug)]
pub struct Failure<E> {
    pub(super) error: Option<E>,
    pub(super) kind: FailureKind,
}

/// A call that failed, after all its attempts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FailedCall<E> {
    /// The name of the service or dependency.
    pub callee: Arc<str>,
    /// Why the call was refused, or why its last attempt failed.
    pub cause: CallCause,
    /// Unknown if any attempt may have taken effect.
    pub outcome: Outcome,
    /// The number of attempts that were made.
    pub attempts: u32,
    /// The id of the last attempt's instance.
    pub instance: Option<Arc<str>>,
    /// The error that the last attempt returned.
    pub error: Option<E>,
    /// When to call again, after a refusal by the breaker or the rate limit.
    pub retry_after: Option<Duration>,
}

/// Why a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallCause {
    /// The callee works, and answered with an error.
    Answer,
    /// The last attempt failed.
    Failed,
    /// The last attempt had no answer in time.
    Timeout,
    /// The circuit breaker is open, or all its trials are taken.
    BreakerOpen,
    /// The maximum number of calls is in progress.
    BulkheadFull,
    /// The rate limit is reached.
    RateLimited,
    /// No instance is registered under the name.
    NoInstance,
    /// No instance has the policy's tags, and an address or the interface.
    NoMatch,
    /// All matching instances are in maintenance.
    Maintenance,
    /// All matching instances are unhealthy. [`Policy::keep_last_list`](super::Policy::keep_last_list) may have allowed attempts.
    AllUnhealthy,
    /// This node has not read the registry since its start.
    NotSynced,
}

/// A client could not be created. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The name cannot be the label of a metric.
    #[error("the name of a callee needs 1 to 256 bytes, without quotes, backslashes and control characters")]
    Name,
    /// The registry does not run on this node.
    #[error("this node has no registry: use an App, or call Registry::start first")]
    NoRegistry,
    /// The node has its maximum number of clients in use.
    #[error("this node has {0} clients with different names or policies in use: drop some first")]
    TooMany(usize),
}

/// A failure without the caller's error, for the retry loop.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailureKind {
    pub(super) cause: CallCause,
    pub(super) outcome: Outcome,
    is_passing: bool,
    /// It shows nothing about the callee.
    pub(super) is_callers_fault: bool,
    /// The callee has answered with a fault that may concern only this request.
    pub(super) is_error_answer: bool,
}

impl<E> Failure<E> {
    /// The callee did not execute the request, as after a refused connection. It counts against the callee and is repeated.
    pub const fn not_executed(error: E) -> Self {
        Self::of(Some(error), CallCause::Failed, Outcome::NotExecuted)
    }

    /// The callee may have executed the request. It counts against the callee, and only a repeatable call is repeated.
    pub const fn unknown(error: E) -> Self {
        Self::of(Some(error), CallCause::Failed, Outcome::Unknown)
    }

    /// An ordinary answer, such as "not found". It counts as a success of the callee and is not repeated.
    ///
    /// The call's outcome is unknown, because only you can tell whether such an answer follows an effect.
    pub const fn answer(error: E) -> Self {
        Self::of(Some(error), CallCause::Answer, Outcome::Unknown)
    }

    /// The callee has answered with a fault of its own, such as a status 5xx, which may concern only this request.
    ///
    /// That ejects the instance only while another does much better, and does not open the default breaker of a service.
    #[must_use]
    pub const fn answered(mut self) -> Self {
        self.kind.is_error_answer = true;
        self
    }

    /// The attempt is not repeated, for example because it has used up the request's body.
    #[doc(hidden)]
    #[must_use]
    pub const fn without_retry(mut self) -> Self {
        self.kind.is_passing = false;
        self
    }

    /// The failure shows nothing about the callee, and is not repeated.
    #[doc(hidden)]
    #[must_use]
    pub const fn of_caller(mut self) -> Self {
        self.kind.is_callers_fault = true;
        self.without_retry()
    }

    /// The attempt had no answer in time.
    #[doc(hidden)]
    #[must_use]
    pub const fn timeout() -> Self {
        Self::of(None, CallCause::Timeout, Outcome::Unknown)
    }

    const fn of(error: Option<E>, cause: CallCause, outcome: Outcome) -> Self {
        let is_passing = !matches!(cause, CallCause::Answer);
        Self {
            error,
            kind: FailureKind { cause, outcome, is_passing, is_callers_fault: false, is_error_answer: false },
        }
    }
}

impl Failure<AskError> {
    /// The meaning of a failed ask.
    #[doc(hidden)]
    #[must_use]
    pub fn of_ask(error: AskError) -> Self {
        let cause = if error.cause == Cause::Timeout { CallCause::Timeout } else { CallCause::Failed };
        let is_passing = match error.cause {
            // During an upgrade, an actor of another version may accept the message.
            Cause::Unsupported | Cause::Decode | Cause::Denied => error.outcome == Outcome::NotExecuted,
            // Not after a panic: the message would make the next actor panic too.
            _ => error.is_passing(),
        };
        let is_error_answer = matches!(error.cause, Cause::Panicked | Cause::Unsupported | Cause::Decode);
        // An actor that refuses the excess serves at its capacity, so it must not be ejected.
        let is_excess = RequestMark::is_current_refused();
        let is_callers_fault =
            is_excess || matches!(error.cause, Cause::Encode | Cause::TooLarge | Cause::Unbound);
        Self {
            error: Some(error),
            kind: FailureKind {
                cause,
                outcome: error.outcome,
                is_passing,
                is_callers_fault,
                is_error_answer,
            },
        }
    }
}

impl<E> From<E> for Failure<E> {
    fn from(error: E) -> Self {
        Self::unknown(error)
    }
}

impl FailureKind {
    /// No attempt was made, and the call ends.
    pub(super) const fn refused(cause: CallCause) -> Self {
        Self {
            cause,
            outcome: Outcome::NotExecuted,
            is_passing: false,
            is_callers_fault: false,
            is_error_answer: false,
        }
    }
}

impl AttemptError for FailureKind {
    fn outcome(self) -> Outcome {
        self.outcome
    }

    fn is_passing(self) -> bool {
        self.is_passing
    }

    fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }
}

impl<E> FailedCall<E> {
    pub(super) const fn refused(callee: Arc<str>, cause: CallCause, retry_after: Option<Duration>) -> Self {
        let outcome = Outcome::NotExecuted;
        Self { callee, cause, outcome, attempts: 0, instance: None, error: None, retry_after }
    }
}

impl<E: fmt::Display> fmt::Display for FailedCall<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = if self.outcome == Outcome::Unknown { "outcome unknown" } else { "not executed" };
        write!(f, "a call to {} failed ({outcome}): {}", self.callee, self.cause)?;
        if self.attempts > 0 {
            write!(f, "; attempt {}", self.attempts)?;
        }
        if let Some(instance) = &self.instance {
            write!(f, " at {instance:?}")?;
        }
        self.error.as_ref().map_or(Ok(()), |error| write!(f, ": {error}"))
    }
}

impl<E: fmt::Debug + fmt::Display> std::error::Error for FailedCall<E> {}

impl fmt::Display for CallCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Answer => "it answered with an error",
            Self::Failed => "the last attempt failed",
            Self::Timeout => "no answer came in time",
            Self::BreakerOpen => "its circuit breaker is open",
            Self::BulkheadFull => "the maximum number of calls to it is in progress",
            Self::RateLimited => "its rate limit is reached",
            Self::NoInstance => "no instance is registered",
            Self::NoMatch => "no instance has the tags, and an address or the interface",
            Self::Maintenance => "all its instances are in maintenance",
            Self::AllUnhealthy => "all its instances are unhealthy",
            Self::NotSynced => "this node has not read the registry yet, which needs a majority",
        })
    }
}

/// Status 502 if the callee failed, 504 after a timeout, 429 at the rate limit, otherwise 503. The callee's error is left out.
impl<E> From<FailedCall<E>> for HttpError {
    fn from(FailedCall { callee, cause, outcome, .. }: FailedCall<E>) -> Self {
        let status = match cause {
            CallCause::Answer | CallCause::Failed => StatusCode::BAD_GATEWAY,
            CallCause::Timeout => StatusCode::GATEWAY_TIMEOUT,
            CallCause::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            CallCause::BreakerOpen
            | CallCause::BulkheadFull
            | CallCause::NoInstance
            | CallCause::NoMatch
            | CallCause::Maintenance
            | CallCause::AllUnhealthy
            | CallCause::NotSynced => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, format_args!("a call to {callee} failed: {cause}")).with_outcome(outcome)
    }
}

/// Status 400 for a name, otherwise 503.
impl From<ClientError> for HttpError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Name => Self::bad_request(error),
            ClientError::NoRegistry | ClientError::TooMany(_) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, error)
            }
        }
    }
}
