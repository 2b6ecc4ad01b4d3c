//! The content of the event `end`, which tells a page that one of its reads has failed.

use actix_web::web::Bytes;
use serde_json::{Value, json};
use synod::error::Cause;
use synod::internal::entities::LiveAnswer;
use synod::services::entities::{IndexError, LiveReadError};

/// Why a read has ended.
pub struct ReadFailure {
    /// The status that a single request would get.
    pub status: u16,
    /// A fixed word for programs.
    pub cause: &'static str,
    /// A sentence, or the `Err` of the method.
    pub error: Value,
}

impl ReadFailure {
    pub(crate) fn unreachable() -> Self {
        let error = "this node cannot reach the entity: connect again".into();
        Self { status: 503, cause: "unavailable", error }
    }

    pub(crate) fn token_ended() -> Self {
        Self { status: 401, cause: "invalid_token", error: "the token has expired or was withdrawn".into() }
    }

    /// Whether a new connection may fare better.
    pub(crate) const fn is_passing(&self) -> bool {
        matches!(self.status, 503 | 504)
    }

    /// Whether it may pass with a deploy, with a burst of requests, or with another cookie.
    pub(crate) fn may_pass_later(&self) -> bool {
        matches!(self.status, 401 | 403 | 429 | 502) || self.cause == "bad_message"
    }

    pub(crate) fn fields(&self, read: Option<&str>) -> Value {
        json!({ "read": read, "status": self.status, "cause": self.cause, "error": self.error })
    }

    pub(crate) fn event(&self, read: Option<&str>) -> String {
        format!("event: end\ndata: {}\n\n", self.fields(read))
    }
}

impl From<LiveReadError> for ReadFailure {
    fn from(error: LiveReadError) -> Self {
        let (status, cause) = match error {
            LiveReadError::Ask(failed) => match failed.cause {
                Cause::Decode | Cause::Encode => (400, "bad_message"),
                Cause::TooLarge => {
                    let error = "a live read has a message of at most 16 KiB, and reads at most 16 MiB of rows in 1,000 scans";
                    return Self { status: 413, cause: "message_too_large", error: error.into() };
                }
                Cause::Denied => (502, "denied"),
                Cause::Panicked => (502, "panicked"),
                _ => (503, "unavailable"),
            },
            LiveReadError::Query(error) => return error.into(),
            LiveReadError::Unsupported => (502, "unknown_message"),
            LiveReadError::NotReadOnly => (502, "not_read_only"),
            LiveReadError::NotFollowable => (502, "not_followable"),
            LiveReadError::Restored => (410, "restored"),
            LiveReadError::AboveShare => (429, "overloaded"),
            _ => (503, "overloaded"),
        };
        Self { status, cause, error: error.to_string().into() }
    }
}

/// The text names no entity and no other index, because the reader may see only part of the list.
impl From<IndexError> for ReadFailure {
    fn from(error: IndexError) -> Self {
        let (status, cause) = match error {
            IndexError::Invalid(_) => (400, "bad_value"),
            IndexError::Denied => (502, "denied"),
            IndexError::NoIndex(_) => {
                let error = "a host lacks the index, or the method of its columns".into();
                return Self { status: 502, cause: "unknown_index", error };
            }
            _ => (503, "unavailable"),
        };
        Self { status, cause, error: error.without_id().to_string().into() }
    }
}

/// The JSON of an answer. An `Err` of the method is a failure with `error_status`.
pub(crate) fn json_of(answer: &LiveAnswer, error_status: u16) -> Result<&Bytes, ReadFailure> {
    let Some(json) = answer.json() else {
        let error = "the answer has no JSON form".into();
        return Err(ReadFailure { status: 502, cause: "bad_response", error });
    };
    if answer.is_err() {
        let error = serde_json::from_slice(json).unwrap_or_default();
        return Err(ReadFailure { status: error_status, cause: "refused", error });
    }
    Ok(json)
}
