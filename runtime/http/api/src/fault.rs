//! The errors of the gateway's own routes, and their responses. A feature's routes use [`HttpError`](crate::HttpError) instead.
//!
//! The body is JSON: `error` in words, and `outcome` wherever a write may be in doubt.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use actix_web::{HttpResponse, ResponseError};
use serde::Serialize;
use serde_json::json;
use synod::error::{AskError, Cause, outcome_text};
use synod::internal::cluster::members::LeaderDrainError;
use synod::node::GroupError;
use synod::protocols::{LogIndex, Outcome};
use synod::services::entities::PlacementError;
use synod::services::kv::{KvCause, KvError};
use synod::services::members::{DepartureError, UpgradeError};
use synod::services::registers::{RegisterCause, RegisterError};
use synod::services::replicated::ReplicaCause;

use crate::backend::service::Unchanged;
use crate::request_outcome::error_response;

/// Why a request has no ordinary answer.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The client's path, query or header breaks a rule; nothing changed.
    #[error("{0}")]
    Malformed(String),
    /// There is no such route; nothing changed.
    #[error("there is nothing at {0}")]
    NoRoute(String),
    /// Nobody knows who asks; nothing changed.
    #[error("{0}")]
    Unauthenticated(&'static str),
    /// The token is not in the file; nothing changed.
    #[error("{0}")]
    InvalidToken(&'static str),
    /// Who asks may not have it; nothing changed.
    #[error("{0}")]
    Forbidden(String),
    /// The route does not know the method; nothing changed.
    #[error("the method {method} does not apply here, use {allowed}")]
    Method {
        /// The client's.
        method: String,
        /// The methods that do.
        allowed: String,
    },
    /// No route knows the method; nothing changed.
    #[error("the method {0} is not known")]
    UnknownMethod(String),
    /// The body exceeds the limit; nothing changed.
    #[error("the body exceeds the limit of {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The body broke off; nothing changed.
    #[error("the body broke off: {0}")]
    BrokenBody(String),
    /// The body did not come in time; nothing changed.
    #[error("the body did not come within {0:?}")]
    SlowBody(Duration),
    /// A read was not answered in time; nothing changed.
    #[error("no answer within {0:?}")]
    Late(Duration),
    /// A write was not answered in time, and may still take effect.
    #[error("no answer within {0:?}: the change may still take effect")]
    Unfinished(Duration),
    /// The node cannot say how it stands, or is not ready.
    #[error("{0}")]
    NotReady(String),
    /// This node lacks what the request needs, and waiting does not help; nothing changed.
    #[error("{0}")]
    Elsewhere(&'static str),
    /// The request was not admitted.
    #[error("the cluster is overloaded: try again later")]
    Overloaded,
    /// Another watch would take a connection that is kept for other requests.
    #[error("this node has {limit} watches, and lets no more begin (http.connections_max): ask another one")]
    ManyWatches {
        /// How many there may be.
        limit: usize,
    },
    /// A watch knows of an index that the group has never reached.
    #[error(
        "the last index here is {last} and the watch knows of {known}: the cluster lost its data, was restored or is another one; \
         list the keys, and watch from {oldest} on"
    )]
    Replaced {
        /// What the watch knows.
        known: LogIndex,
        /// What the group has.
        last: LogIndex,
        /// The first index from which a watch can begin.
        oldest: LogIndex,
    },
    /// The group did not change its members, or its leader.
    #[error("{0}")]
    Members(#[from] Unchanged),
    /// There is no group of the name; nothing changed.
    #[error("there is no group {0}")]
    NoGroup(String),
    /// There is no store of registers of the name; nothing changed.
    #[error("there is no store of registers {0:?}")]
    NoStore(String),
    /// The entity did not answer.
    #[error("the entity did not answer: {0:#}")]
    Entity(AskError),
    /// A send of an entity may not have been dropped.
    #[error(
        "cannot drop the send ({0}): it has to be one that fails, and its shard needs a host of version 0.2 or later"
    )]
    SendKept(AskError),
    /// The register was not read or changed.
    #[error("{0}")]
    Register(#[from] RegisterError),
    /// The group was not made, or cannot be used here.
    #[error("{0}")]
    Group(GroupError),
    /// The node does not leave the cluster.
    #[error("{0}")]
    Departure(#[from] DepartureError),
    /// The upgrade cannot be finished yet; nothing changed.
    #[error("{0}")]
    Upgrade(UpgradeError),
    /// The leaders cannot be taken off a node; nothing changed.
    #[error(transparent)]
    LeaderDrain(LeaderDrainError),
    /// The placement of shards was not read or changed.
    #[error(transparent)]
    Placement(#[from] PlacementError),
    /// The map did not do it.
    #[error("{0}")]
    Map(#[from] KvError),
}

#[derive(Serialize)]
struct Body {
    error: String,
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    oldest: Option<u64>,
    /// The group's last index, where a client knows a higher one.
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<u64>,
    /// Whether only another node can serve the request.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    elsewhere: bool,
}

impl Fault {
    /// Whether the request may have had an effect.
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::Map(error) => error.outcome,
            Self::Members(unchanged) => unchanged.error.outcome,
            Self::Group(error) => error.outcome(),
            Self::Departure(DepartureError::Map(error)) | Self::Placement(PlacementError::Map(error)) => {
                error.outcome
            }
            Self::Register(error) => error.outcome,
            Self::Entity(error) | Self::SendKept(error) => error.outcome,
            Self::Unfinished(_) => Outcome::Unknown,
            Self::Malformed(_)
            | Self::NoRoute(_)
            | Self::Unauthenticated(_)
            | Self::InvalidToken(_)
            | Self::Forbidden(_)
            | Self::Method { .. }
            | Self::UnknownMethod(_)
            | Self::TooLarge { .. }
            | Self::BrokenBody(_)
            | Self::SlowBody(_)
            | Self::Late(_)
            | Self::NotReady(_)
            | Self::Elsewhere(_)
            | Self::Overloaded
            | Self::ManyWatches { .. }
            | Self::Replaced { .. }
            | Self::Departure(_)
            | Self::Upgrade(_)
            | Self::LeaderDrain(_)
            | Self::Placement(_)
            | Self::NoGroup(_)
            | Self::NoStore(_) => Outcome::NotExecuted,
        }
    }
}

impl ResponseError for Fault {
    fn status_code(&self) -> StatusCode {
        match self {
            Self::Malformed(_) | Self::BrokenBody(_) => StatusCode::BAD_REQUEST,
            Self::Upgrade(_) | Self::LeaderDrain(_) => StatusCode::CONFLICT,
            Self::SlowBody(_) => StatusCode::REQUEST_TIMEOUT,
            Self::NoRoute(_) | Self::NoGroup(_) | Self::NoStore(_) => StatusCode::NOT_FOUND,
            Self::Register(error) => match &error.cause {
                RegisterCause::BadKey(_) => StatusCode::BAD_REQUEST,
                RegisterCause::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
                RegisterCause::NoMajority
                | RegisterCause::Overtaken
                | RegisterCause::Busy
                | RegisterCause::Changing
                | RegisterCause::Missing(_)
                | RegisterCause::Stopped
                | RegisterCause::Link(_) => StatusCode::SERVICE_UNAVAILABLE,
            },
            Self::SendKept(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Entity(error) => match error.cause {
                Cause::Unsupported => StatusCode::NOT_FOUND,
                Cause::Denied => StatusCode::FORBIDDEN,
                // The answer does not decode.
                Cause::Decode if error.outcome == Outcome::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
                Cause::Decode | Cause::Encode => StatusCode::BAD_REQUEST,
                Cause::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
                Cause::Panicked => StatusCode::INTERNAL_SERVER_ERROR,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            },
            Self::Unauthenticated(_) | Self::InvalidToken(_) => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::Method { .. } => StatusCode::METHOD_NOT_ALLOWED,
            Self::UnknownMethod(_) => StatusCode::NOT_IMPLEMENTED,
            Self::Replaced { .. } => StatusCode::GONE,
            Self::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Late(_)
            | Self::Unfinished(_)
            | Self::NotReady(_)
            | Self::Elsewhere(_)
            | Self::Overloaded
            | Self::ManyWatches { .. } => StatusCode::SERVICE_UNAVAILABLE,
            Self::Members(unchanged) => match unchanged.error.cause {
                ReplicaCause::Members(_) | ReplicaCause::Successor(_) => StatusCode::BAD_REQUEST,
                ReplicaCause::ChangeInProgress => StatusCode::CONFLICT,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            },
            Self::Group(GroupError::Name(_) | GroupError::Founders(_)) => StatusCode::BAD_REQUEST,
            Self::Group(GroupError::Taken(_)) => StatusCode::CONFLICT,
            Self::Group(GroupError::Silent(_) | GroupError::NotBegun(_)) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Departure(DepartureError::Unknown(_)) => StatusCode::NOT_FOUND,
            Self::Placement(error) => of_placement(error),
            Self::Departure(
                DepartureError::Running(_) | DepartureError::Down(_) | DepartureError::Last(_),
            ) => StatusCode::CONFLICT,
            Self::Map(error)
            | Self::Group(GroupError::List(error))
            | Self::Departure(DepartureError::Map(error)) => of_cause(&error.cause),
        }
    }

    fn error_response(&self) -> HttpResponse {
        let mut response = HttpResponse::build(self.status_code());
        let (mut oldest, mut last) = (None, None);
        match self {
            Self::Unauthenticated(_) => {
                response.insert_header((WWW_AUTHENTICATE, "Bearer realm=\"synod\""));
            }
            Self::InvalidToken(_) => {
                response.insert_header((WWW_AUTHENTICATE, r#"Bearer realm="synod", error="invalid_token""#));
            }
            Self::Method { allowed, .. } => {
                response.insert_header((ALLOW, allowed.as_str()));
            }
            Self::Map(KvError { cause: KvCause::Busy, .. }) | Self::Overloaded => {
                response.insert_header((RETRY_AFTER, "1"));
            }
            Self::Map(KvError { cause: KvCause::Compacted { oldest: index }, .. }) => oldest = Some(index.0),
            Self::Replaced { last: reached, oldest: index, .. } => {
                (oldest, last) = (Some(index.0), Some(reached.0));
            }
            Self::Malformed(_)
            | Self::NoRoute(_)
            | Self::Forbidden(_)
            | Self::UnknownMethod(_)
            | Self::TooLarge { .. }
            | Self::BrokenBody(_)
            | Self::SlowBody(_)
            | Self::Late(_)
            | Self::NotReady(_)
            | Self::Elsewhere(_)
            | Self::Unfinished(_)
            | Self::ManyWatches { .. }
            | Self::Members(_)
            | Self::NoGroup(_)
            | Self::NoStore(_)
            | Self::Register(_)
            | Self::Entity(_)
            | Self::SendKept(_)
            | Self::Group(_)
            | Self::Departure(_)
            | Self::Placement(_)
            | Self::Upgrade(_)
            | Self::LeaderDrain(_)
            | Self::Map(_) => {}
        }
        let elsewhere =
            matches!(self, Self::Elsewhere(_) | Self::Map(KvError { cause: KvCause::NoReplica, .. }));
        let body = json!(Body {
            error: self.to_string(),
            outcome: outcome_text(self.outcome()),
            oldest,
            last,
            elsewhere,
        });
        error_response(&mut response, body)
    }
}

fn of_cause(cause: &KvCause) -> StatusCode {
    match cause {
        KvCause::NoLeader
        | KvCause::Busy
        | KvCause::NoSpace
        | KvCause::Timeout
        | KvCause::Link(_)
        | KvCause::Slow { .. }
        | KvCause::Stopped
        | KvCause::NoReplica => StatusCode::SERVICE_UNAVAILABLE,
        KvCause::BadKey(_) | KvCause::ZeroTtl | KvCause::LeaseUnknown | KvCause::TooManySteps { .. } => {
            StatusCode::BAD_REQUEST
        }
        KvCause::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        KvCause::Compacted { .. } => StatusCode::GONE,
        // A retry with the same key cannot do better, so it is no 503.
        KvCause::SessionExpired
        | KvCause::KeyReused
        | KvCause::AnswerNotKept
        | KvCause::LeaseLimit
        | KvCause::LeaseFull => StatusCode::UNPROCESSABLE_ENTITY,
        KvCause::Unsupported => StatusCode::NOT_IMPLEMENTED,
    }
}

fn of_placement(error: &PlacementError) -> StatusCode {
    match error {
        PlacementError::Name(_) => StatusCode::BAD_REQUEST,
        PlacementError::Unknown(_) => StatusCode::NOT_FOUND,
        PlacementError::Last(_)
        | PlacementError::NoCluster
        | PlacementError::OtherShards { .. }
        | PlacementError::Unreadable => StatusCode::CONFLICT,
        PlacementError::Map(error) => of_cause(&error.cause),
    }
}
