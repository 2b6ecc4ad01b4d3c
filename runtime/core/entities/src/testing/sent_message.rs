//! [`SentMessage`]: a message or reminder of a [`TestEntity`](crate::testing::test_entity::TestEntity), as it is stored.

use std::fmt;

use synod_actors::actor::{Accepts, Invocation, RemoteMessage, number_of};
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::decode;

use crate::model::entity::encoded;
use crate::model::typed::EntityKind;
use crate::persistence::outbox::OutboxMessage;

/// A message or reminder that an entity has sent in a test. Compare it with an invocation: `Stock::at("apple").reserve(2).into()`.
#[derive(Clone, PartialEq, Eq)]
pub struct SentMessage(pub(crate) OutboxMessage);

impl SentMessage {
    /// The kind of the receiver.
    #[must_use]
    pub fn kind(&self) -> &str {
        kind_of(&self.0.to)
    }

    /// The id of the receiver.
    #[must_use]
    pub fn id(&self) -> &str {
        id_of(&self.0.to)
    }

    /// The message, if it is an `M`.
    #[must_use]
    pub fn message<M: RemoteMessage>(&self) -> Option<M> {
        (self.0.message == number_of(M::ID)).then(|| decode(&self.0.body, usize::MAX).ok())?
    }
}

impl<I: Accepts<M> + EntityKind, M: RemoteMessage> From<Invocation<I, M>> for SentMessage {
    /// # Panics
    /// If no entity could send it.
    fn from(Invocation { to, message }: Invocation<I, M>) -> Self {
        let to = to.entity_name().expect("only entities receive what entities send").to_string();
        let body = encoded(&message).unwrap_or_else(|cause| panic!("{} cannot be sent: {cause}", M::ID));
        Self(OutboxMessage { to, message: number_of(M::ID), body })
    }
}

impl fmt::Debug for SentMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OutboxMessage { to, message, body } = &self.0;
        write!(f, "message {message:08x} to {to}: {body:?}")
    }
}
