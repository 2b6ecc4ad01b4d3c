//! Why a transaction has no answers.

use std::any::Any;
use std::fmt;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use synod_actors::actor::ActorSystem;
use synod_protocols::Outcome;
use synod_wire::encode_body;
use synod_wire::error::{AskError, Cause};
use synod_wire::json::untyped::json_of;

use crate::messages::transactions::TransactionReply;
use crate::model::refusal_conversion::{RefusalConversion, error_in};
use crate::persistence::side_records::LABEL_RULE;
use crate::routing::hosted_declarations::HostedDeclarations;

/// Why a transaction has no answers. No entity has changed, unless [`TransactionError::outcome`] is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// A handler returned an `Err`. [`TransactionError::refusal`] gives it.
    #[error("the transaction is aborted: {0}")]
    Refused(RefusedMessage),
    /// A message could not be handled, as after a panic. `Timeout` means that its entity stayed locked or its claim waited for a backfill, and `Unreachable` that its shard is down.
    #[error("the transaction is aborted: message {position} failed: {cause}")]
    Failed {
        /// The place of the message, from 0 on.
        position: usize,
        /// Why.
        cause: Cause,
    },
    /// The transaction was not delivered or not answered. Repeating it with the same idempotency key is safe.
    #[error("{0}")]
    Ask(#[from] AskError),
    /// The upgrade from 0.4.0 is not finished. A handler has included a message, or a host of 0.4.0 has just started.
    #[error("a host cannot run this transaction yet: try again, or finish the upgrade")]
    Unavailable,
    /// Nothing was sent.
    #[error("a transaction has at most 64 messages, with 256 KiB in all")]
    TooLarge,
    /// The idempotency key breaks its rule. Nothing was sent.
    #[error("an idempotency key has {LABEL_RULE}")]
    Key,
    /// One of its entities has the idempotency key from another request.
    #[error(
        "the idempotency key belongs to another request: if this is a retry, the first attempt may have taken effect"
    )]
    Conflict,
    /// An operator has committed the transaction after the loss of a shard.
    #[error("an operator has committed the transaction, and its answers are lost")]
    Resolved,
    /// The caller of the route is above its share of kept answers.
    #[error("the caller has too many idempotency keys: try again later")]
    OverShare,
}

/// The message whose handler returned an `Err`.
#[derive(Clone, PartialEq, Eq)]
pub struct RefusedMessage {
    position: usize,
    answer: Bytes,
    /// The number of the message, if a handler has included it.
    included: Option<u32>,
    conversion: UncomparedConversion,
}

#[derive(Clone)]
struct UncomparedConversion(Option<RefusalConversion>);

impl PartialEq for UncomparedConversion {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for UncomparedConversion {}

impl TransactionError {
    /// Whether the transaction may have taken effect. It never takes effect in part.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Ask(error) => error.outcome,
            Self::Resolved => Outcome::Unknown,
            Self::Refused(_)
            | Self::Failed { .. }
            | Self::Unavailable
            | Self::TooLarge
            | Self::Key
            | Self::OverShare
            | Self::Conflict => Outcome::NotExecuted,
        }
    }

    /// The message that aborted it. Messages count from 0 as they are written, through all tuples and lists.
    ///
    /// For an [included](crate::model::entity::Live::include) message, it is your message that has led to it.
    #[must_use]
    pub const fn position(&self) -> Option<usize> {
        match self {
            Self::Refused(RefusedMessage { position, .. }) | Self::Failed { position, .. } => Some(*position),
            Self::Ask(_)
            | Self::Unavailable
            | Self::TooLarge
            | Self::Key
            | Self::Conflict
            | Self::OverShare
            | Self::Resolved => None,
        }
    }

    /// The error that a handler returned. `None` if there is none that reads as `E`.
    #[must_use]
    pub fn refusal<E: DeserializeOwned>(&self) -> Option<E> {
        let Self::Refused(refused) = self else { return None };
        error_in(&refused.answer)
    }

    /// The error that a handler returned, as the `HttpError` that its program makes of it.
    #[doc(hidden)]
    #[must_use]
    pub fn converted_refusal(&self) -> Option<Box<dyn Any>> {
        let Self::Refused(refused) = self else { return None };
        refused.conversion.0.and_then(|convert| convert(&refused.answer))
    }

    /// The caller knows the types of its own messages. For an included one, it asks the kinds that its node hosts.
    pub(super) fn with_conversion(
        mut self,
        system: &ActorSystem,
        by_position: &[(usize, RefusalConversion)],
    ) -> Self {
        if let Self::Refused(refused) = &mut self {
            refused.conversion.0 = match refused.included {
                Some(message) => HostedDeclarations::refusal_conversion(system, message),
                None => by_position.iter().find(|it| it.0 == refused.position).map(|it| it.1),
            };
        }
        self
    }

    fn refused(position: u8, answer: Bytes, included: Option<u32>) -> Self {
        let conversion = UncomparedConversion(None);
        Self::Refused(RefusedMessage { position: position.into(), answer, included, conversion })
    }
}

impl TransactionReply {
    pub(crate) fn into_answers(self) -> Result<Vec<Bytes>, TransactionError> {
        Err(match self {
            Self::Done(answers) => return Ok(answers),
            Self::Refused(position, answer) => TransactionError::refused(position, answer, None),
            Self::IncludedRefused(position, answer, message) => {
                TransactionError::refused(position, answer, Some(message))
            }
            Self::Failed(position, code) => {
                TransactionError::Failed { position: position.into(), cause: Cause::from_code(code) }
            }
            Self::Conflict | Self::IfRepeated(..) => TransactionError::Conflict,
            Self::Unavailable => TransactionError::Unavailable,
            Self::Resolved => TransactionError::Resolved,
            Self::OverShare => TransactionError::OverShare,
            Self::AfterTell(_) | Self::Included(_) => AskError::unknown(Cause::Decode).into(),
        })
    }

    /// As the answer to a workflow's step. A failure is left to the step's retry policy.
    pub(crate) fn for_step(&self) -> Result<Bytes, String> {
        match self.clone().into_answers() {
            Err(error @ TransactionError::Failed { .. }) => Err(error.to_string()),
            Ok(_) | Err(_) => Ok(encode_body(self)),
        }
    }
}

impl fmt::Display for RefusedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (position, error) = (self.position, &json_of(&self.answer).unwrap_or_default()["Err"]);
        match self.included {
            None => write!(f, "message {position} was refused with {error}"),
            Some(_) => write!(f, "a message that message {position} has included was refused with {error}"),
        }
    }
}

impl fmt::Debug for RefusedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
