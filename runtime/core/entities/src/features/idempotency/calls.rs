//! The calls that send an entity a message with an idempotency key.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use synod_actors::actor::{Accepts, CallerShare, EntityTarget, Invocation, RemoteMessage, number_of};
use synod_actors::entity_name::{is_kind, name_of};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Decoder, Form, SpeltNumbers, encode};

use crate::messages::gateway::GatewayAccess;
use crate::messages::idempotency::{KeyedMessage, KeyedReply};
use crate::persistence::side_records::{LABEL_RULE, is_label};
use crate::routing::handle::Entities;

/// Why a message with an idempotency key has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdempotencyError {
    /// The message was not delivered or not answered. Repeating it with the same key is safe.
    #[error("{0}")]
    Ask(#[from] AskError),
    /// The key breaks its rule. Nothing was sent.
    #[error("an idempotency key has {LABEL_RULE}")]
    Key,
    /// The entity has handled another message with this key. This one had no effect.
    #[error(
        "the idempotency key belongs to another message to this entity: if this is a retry, the first attempt may have taken effect"
    )]
    Conflict,
    /// The message took effect before. Its answer had more than 64 KiB, and was not kept.
    #[error("the message took effect before, and its answer was too large to keep")]
    NotKept,
    /// The caller of an HTTP request is above its share of kept answers. The message had no effect.
    #[error("this caller has too many answers kept under idempotency keys: try again later")]
    OverShare,
}

/// For a handler that returns `Result<_, AskError>`, such as that of a socket. Only the kind of the error is kept.
impl From<IdempotencyError> for AskError {
    fn from(error: IdempotencyError) -> Self {
        match error {
            IdempotencyError::Ask(error) => error,
            IdempotencyError::Key => Self::not_executed(Cause::Encode),
            IdempotencyError::Conflict => Self::not_executed(Cause::Denied),
            IdempotencyError::NotKept => Self::unknown(Cause::TooLarge),
            IdempotencyError::OverShare => Self::not_executed(Cause::MailboxFull),
        }
    }
}

/// Asks an entity, which handles the message once for this key and gives each repetition the first answer.
pub(crate) async fn ask_idempotent<I: Accepts<M>, M: RemoteMessage>(
    call: Invocation<I, M>,
    key: &str,
) -> Result<M::Result, IdempotencyError> {
    let entity = call.to.entity_target().ok_or(AskError::not_executed(Cause::Unsupported))?;
    let (core, mut body) = (entity.core()?, BytesMut::new());
    let spelling = SpeltNumbers::enter();
    encode(&call.message, Form::Named, &mut body).map_err(|_| AskError::not_executed(Cause::Encode))?;
    drop(spelling);
    let answer = ask_once(entity, key, M::ID, body.freeze(), core.settings.limits.ask_timeout).await?;
    let answer = Decoder::new(core.clone()).decode(&answer, core.settings.limits.message_bytes_max);
    Ok(answer.map_err(|_| AskError::unknown(Cause::Decode))?)
}

impl Entities {
    /// As [`Entities::call`] for the entity `(kind, id)`, with an idempotency key.
    ///
    /// # Errors
    /// [`IdempotencyError`].
    pub async fn call_once(
        &self,
        (kind, id): (&str, &str),
        key: &str,
        message: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, IdempotencyError> {
        self.call_once_with(GatewayAccess::Outsider, (kind, id), key, message, body, limit).await
    }

    /// As [`Entities::call_once`], for the API gateway.
    #[doc(hidden)]
    pub async fn call_once_with(
        &self,
        access: GatewayAccess,
        (kind, id): (&str, &str),
        key: &str,
        message: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, IdempotencyError> {
        let cause = if is_kind(kind) { Cause::TooLarge } else { Cause::Denied };
        let name = name_of(kind, id).ok_or(AskError::not_executed(cause))?;
        let entity = EntityTarget::new(name.into(), Some(self.system().core.clone()));
        let entity = if access.is_outsider() { entity.for_outsider() } else { entity };
        ask_once(&entity, key, message, body, limit).await
    }
}

async fn ask_once(
    entity: &EntityTarget,
    key: &str,
    message: &str,
    body: Bytes,
    limit: Duration,
) -> Result<Bytes, IdempotencyError> {
    if !is_label(key) {
        return Err(IdempotencyError::Key);
    }
    let share = CallerShare::current();
    let keyed = KeyedMessage { key: key.to_owned(), message: number_of(message), body, share };
    match entity.ask(keyed, limit).await? {
        KeyedReply::Answer(answer) => Ok(answer),
        KeyedReply::OverShare => Err(IdempotencyError::OverShare),
        KeyedReply::NotKept => Err(IdempotencyError::NotKept),
        KeyedReply::Conflict => Err(IdempotencyError::Conflict),
    }
}
