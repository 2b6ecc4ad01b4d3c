//! The statuses of the services' errors, so that a handler can use `?` on them.
//!
//! 400 blames the request, 500 the program, and 503 means that a retry may help.

use std::fmt::Display;

use actix_web::http::StatusCode;
use synod::actor::{LookupError, SpawnError};
use synod::cache::{CacheWriteError, LoadError};
use synod::error::{AskError, Outcome};
use synod::node::GroupError;
use synod::services::caches::CacheError;
use synod::services::entities::{
    JobError, LiveReadError, ParseOffsetError, PlacementError, TransactionError, UniqueError,
};
use synod::services::limits::LimitError;
use synod::services::locks::LockError;
use synod::services::members::DepartureError;
use synod::services::names::NameError;
use synod::services::queues::{QueueError, ReceiveError, SendError};
use synod::services::registers::RegisterError;
use synod::services::replicated::{ReplicaCause, ReplicaError};
use synod::services::topics::{PublishError, SubscribeError, TopicError};

use crate::fault::Fault;
use crate::routing::http_error::HttpError;

/// Status 500 for a method that cannot be watched, and 410 for a cursor from before a restore.
impl From<LiveReadError> for HttpError {
    fn from(error: LiveReadError) -> Self {
        match error {
            LiveReadError::Ask(error) => error.into(),
            LiveReadError::Query(error) => error.into(),
            LiveReadError::NotReadOnly | LiveReadError::NotFollowable => {
                Self::new(StatusCode::INTERNAL_SERVER_ERROR, error)
            }
            LiveReadError::Restored => Self::new(StatusCode::GONE, error),
            _ => Self::new(StatusCode::SERVICE_UNAVAILABLE, error),
        }
    }
}

/// If a handler refused, the program's `From` for that error applies. Otherwise the status is 409.
impl From<TransactionError> for HttpError {
    fn from(error: TransactionError) -> Self {
        if let Some(own) = error.converted_refusal().and_then(|it| it.downcast::<Self>().ok()) {
            return *own;
        }
        let (status, outcome) = match error {
            TransactionError::Ask(error) => return error.into(),
            TransactionError::Failed { cause, .. } => return AskError::not_executed(cause).into(),
            TransactionError::Refused(_) => (StatusCode::CONFLICT, Outcome::NotExecuted),
            TransactionError::TooLarge | TransactionError::Key => return Self::bad_request(error),
            TransactionError::OverShare => (StatusCode::TOO_MANY_REQUESTS, Outcome::NotExecuted),
            TransactionError::Conflict => (StatusCode::UNPROCESSABLE_ENTITY, Outcome::NotExecuted),
            _ => (StatusCode::SERVICE_UNAVAILABLE, error.outcome()),
        };
        Self::new(status, error).with_outcome(outcome)
    }
}

impl From<UniqueError> for HttpError {
    fn from(error: UniqueError) -> Self {
        match error {
            UniqueError::Transaction(error) => error.into(),
            UniqueError::Taken => Self::new(StatusCode::CONFLICT, error),
            _ => unavailable(error),
        }
    }
}

impl From<JobError> for HttpError {
    fn from(error: JobError) -> Self {
        match error {
            JobError::Ask(error) => error.into(),
            JobError::Index(error) => error.into(),
            JobError::Invalid(_) => Self::bad_request(error),
            JobError::Conflict => Self::new(StatusCode::CONFLICT, error),
            JobError::NotFound => Self::new(StatusCode::NOT_FOUND, error),
            _ => unavailable(error),
        }
    }
}

impl From<TopicError> for HttpError {
    fn from(error: TopicError) -> Self {
        match error {
            TopicError::Name => Self::bad_request(error),
            TopicError::OtherType(_) => internal(error),
        }
    }
}

impl From<PublishError> for HttpError {
    fn from(error: PublishError) -> Self {
        let refusal = match error {
            PublishError::TooLarge { .. } => Self::bad_request(error),
            PublishError::Encode(_) => internal(error),
        };
        // Subscribers on this node have received it.
        refusal.with_outcome(Outcome::Unknown)
    }
}

impl From<SubscribeError> for HttpError {
    fn from(error: SubscribeError) -> Self {
        internal(error)
    }
}

impl From<QueueError> for HttpError {
    fn from(error: QueueError) -> Self {
        match error {
            QueueError::OtherOptions(_) | QueueError::Taken(_) | QueueError::Durable(_) => internal(error),
            QueueError::Unnamed(_) | QueueError::Gone(_) => unavailable(error),
        }
    }
}

impl From<SendError> for HttpError {
    fn from(error: SendError) -> Self {
        let outcome = error.outcome();
        match error {
            SendError::TooLarge { .. } => Self::bad_request(error),
            SendError::Encode(_) | SendError::Unknown => internal(error),
            SendError::Full | SendError::NoSpace | SendError::Crowded | SendError::Command(_) => {
                unavailable(error).with_outcome(outcome)
            }
        }
    }
}

impl From<ReceiveError> for HttpError {
    fn from(error: ReceiveError) -> Self {
        unavailable(error)
    }
}

impl From<LimitError> for HttpError {
    fn from(error: LimitError) -> Self {
        match error {
            LimitError::Busy(_) => {
                Self::new(StatusCode::TOO_MANY_REQUESTS, error).with_outcome(Outcome::NotExecuted)
            }
            LimitError::Stopped => unavailable(error).with_outcome(Outcome::NotExecuted),
            _ => internal(error),
        }
    }
}

impl From<LockError> for HttpError {
    fn from(error: LockError) -> Self {
        match error {
            LockError::NoCluster(_) => internal(error),
            LockError::Map(error) => error.into(),
        }
    }
}

impl From<NameError> for HttpError {
    fn from(error: NameError) -> Self {
        match error {
            NameError::NoCluster(_) | NameError::Elsewhere => internal(error),
            NameError::Taken(_) => Self::new(StatusCode::CONFLICT, error),
            NameError::Map(error) => error.into(),
        }
    }
}

impl From<CacheError> for HttpError {
    fn from(error: CacheError) -> Self {
        match error {
            CacheError::Unknown => Self::unknown(error),
            CacheError::TooLarge => Self::bad_request(error),
            CacheError::SeveralOwners | CacheError::Encoding(_) => internal(error),
            _ => unavailable(error),
        }
    }
}

impl From<CacheWriteError> for HttpError {
    fn from(error: CacheWriteError) -> Self {
        match error {
            CacheWriteError::Store(_) => Self::unknown(error),
            CacheWriteError::Closed => unavailable(error),
        }
    }
}

impl From<LoadError> for HttpError {
    fn from(error: LoadError) -> Self {
        unavailable(error)
    }
}

impl From<LookupError> for HttpError {
    fn from(error: LookupError) -> Self {
        if matches!(error, LookupError::WrongInterface { .. } | LookupError::Denied(_)) {
            internal(error)
        } else {
            unavailable(error)
        }
    }
}

impl From<SpawnError> for HttpError {
    fn from(error: SpawnError) -> Self {
        if matches!(error, SpawnError::NameTaken(_)) {
            Self::new(StatusCode::CONFLICT, error)
        } else {
            internal(error)
        }
    }
}

/// Status 422 if a retry with the same tag cannot do better, as for `/kv`.
impl From<ReplicaError> for HttpError {
    fn from(error: ReplicaError) -> Self {
        let status = match error.cause {
            ReplicaCause::TagReused | ReplicaCause::SessionExpired | ReplicaCause::ReplyNotKept => {
                StatusCode::UNPROCESSABLE_ENTITY
            }
            ReplicaCause::TooLarge { .. } => StatusCode::BAD_REQUEST,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, &error).with_outcome(error.outcome)
    }
}

impl From<ParseOffsetError> for HttpError {
    fn from(error: ParseOffsetError) -> Self {
        Self::bad_request(error)
    }
}

impl From<RegisterError> for HttpError {
    fn from(error: RegisterError) -> Self {
        Fault::from(error).into()
    }
}

impl From<GroupError> for HttpError {
    fn from(error: GroupError) -> Self {
        Fault::from(error).into()
    }
}

impl From<DepartureError> for HttpError {
    fn from(error: DepartureError) -> Self {
        Fault::from(error).into()
    }
}

impl From<PlacementError> for HttpError {
    fn from(error: PlacementError) -> Self {
        Fault::from(error).into()
    }
}

fn internal(error: impl Display) -> HttpError {
    HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, error)
}

fn unavailable(error: impl Display) -> HttpError {
    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, error)
}

#[cfg(test)]
mod tests {
    use actix_web::ResponseError;

    use super::*;

    #[test]
    fn a_state_machine_invites_a_retry_only_if_it_may_help() {
        for (cause, status) in [
            (ReplicaCause::TagReused, 422),
            (ReplicaCause::SessionExpired, 422),
            (ReplicaCause::ReplyNotKept, 422),
            (ReplicaCause::TooLarge { size: 2, limit: 1 }, 400),
            (ReplicaCause::NoLeader, 503),
        ] {
            let answer = HttpError::from(ReplicaError::unknown(cause));
            assert_eq!(
                (answer.status_code().as_u16(), answer.outcome()),
                (status, Outcome::Unknown),
                "{answer}"
            );
        }
    }
}
