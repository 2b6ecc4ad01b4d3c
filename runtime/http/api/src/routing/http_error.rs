//! The error of a feature's or a program's HTTP handler, so that `?` turns a failed call into the right status.

use std::fmt;

use actix_web::http::StatusCode;
use actix_web::{HttpResponse, ResponseError};
use serde_json::json;
use synod::actor::StreamError;
use synod::error::{AskError, Cause, Outcome, outcome_text};
use synod::services::ServiceError;
use synod::services::kv::KvError;
use synod::services::rows::RowsError;

use crate::fault::Fault;
use crate::request_outcome::{add_retry_after, error_response};

/// The result of a handler.
pub type HttpResult<T> = Result<T, HttpError>;

/// A request that failed. Its body is `{"error": "…", "outcome": "not_executed"}`, or `"unknown"` if it may have had an effect.
///
/// The server changes the outcome to `"unknown"` if any call of the request may have had an effect.
///
/// An error type of your own gives its status and outcome by `impl From<YourError> for HttpError`.
///
/// ```
/// use synod_http::HttpError; // also in the prelude of synod-app
///
/// struct SoldOut;
///
/// // Lets a handler use `?` on a `Result<_, SoldOut>`.
/// impl From<SoldOut> for HttpError {
///     fn from(_: SoldOut) -> Self {
///         Self::bad_request("the item is sold out")
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpError {
    status: StatusCode,
    message: String,
    outcome: Outcome,
}

impl HttpError {
    /// An error that had no effect of its own.
    pub fn new(status: StatusCode, message: impl fmt::Display) -> Self {
        Self { status, message: message.to_string(), outcome: Outcome::NotExecuted }
    }

    /// Status 400: the request is refused.
    pub fn bad_request(message: impl fmt::Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// Status 503: the request may have had an effect, or may still have one.
    pub fn unknown(message: impl fmt::Display) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message).with_outcome(Outcome::Unknown)
    }

    /// The answer to a request that was not admitted.
    #[doc(hidden)]
    #[must_use]
    pub fn overload_response() -> HttpResponse {
        let mut response = HttpResponse::from_error(Self::from(Fault::Overloaded));
        add_retry_after(response.headers_mut());
        response
    }

    /// Whether the request may have had an effect.
    #[doc(hidden)]
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        self.outcome
    }

    /// The same error with this outcome.
    #[must_use]
    pub fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }
}

impl From<Fault> for HttpError {
    fn from(fault: Fault) -> Self {
        Self::new(fault.status_code(), &fault).with_outcome(fault.outcome())
    }
}

/// The status that `/kv` answers with.
impl From<KvError> for HttpError {
    fn from(error: KvError) -> Self {
        Fault::Map(error).into()
    }
}

/// The status of `/kv` if the map failed, 503 after conflicts, and 500 for a value that does not fit its type.
impl From<RowsError> for HttpError {
    fn from(error: RowsError) -> Self {
        match error {
            RowsError::Map(error) => error.into(),
            RowsError::Contended { .. } => Self::new(StatusCode::SERVICE_UNAVAILABLE, error),
            _ => Self::new(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }
}

/// Status 503, unless a retry cannot help: 400 for a message that is too large, and 500 for a fault of the program.
impl From<AskError> for HttpError {
    fn from(AskError { cause, outcome }: AskError) -> Self {
        let status = match (outcome, cause) {
            (Outcome::NotExecuted, Cause::TooLarge) => StatusCode::BAD_REQUEST,
            (_, Cause::Encode | Cause::Decode) | (Outcome::NotExecuted, Cause::Panicked | Cause::Denied) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self { status, message: cause.to_string(), outcome }
    }
}

/// Status 500 for an error of the source, otherwise that of a failed call.
impl From<StreamError> for HttpError {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Broken(error) => error.into(),
            _ => Self::new(StatusCode::INTERNAL_SERVER_ERROR, error).with_outcome(Outcome::Unknown),
        }
    }
}

/// Status 400 for a name or id that is not valid, otherwise 503.
impl From<ServiceError> for HttpError {
    fn from(error: ServiceError) -> Self {
        match error {
            ServiceError::Name(_) | ServiceError::Settings(_) => Self::bad_request(error),
            _ => Self::new(StatusCode::SERVICE_UNAVAILABLE, error),
        }
    }
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for HttpError {}

impl ResponseError for HttpError {
    fn status_code(&self) -> StatusCode {
        self.status
    }

    fn error_response(&self) -> HttpResponse {
        let body = json!({ "error": self.message, "outcome": outcome_text(self.outcome) });
        error_response(&mut HttpResponse::build(self.status), body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_that_a_retry_cannot_mend_is_blamed_on_the_request_or_the_program() {
        for (error, status) in [
            (AskError::unknown(Cause::Timeout), 503),
            (AskError::unknown(Cause::TooLarge), 503),
            (AskError::not_executed(Cause::Unreachable), 503),
            (AskError::not_executed(Cause::TooLarge), 400),
            (AskError::not_executed(Cause::Panicked), 500),
            (AskError::unknown(Cause::Decode), 500),
        ] {
            let answer = HttpError::from(error);
            assert_eq!((answer.status.as_u16(), answer.outcome), (status, error.outcome), "{error}");
        }
    }
}
