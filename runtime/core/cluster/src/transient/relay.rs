//! Gives an encoded message to an actor of this node, and encodes the answer.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::LocalBoxFuture;
use synod_actors::actor::{Accepts, ActorRef, ActorSystem, Interface, RemoteMessage};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Decoder, Form, encode};

/// An interface whose messages can reach transient entities. `interface!` implements it.
pub trait Relays: Interface + Sized {
    /// One for each message.
    fn relays() -> Vec<Relay<Self>>;
}

/// How one message reaches an actor.
pub struct Relay<I> {
    pub(super) id: &'static str,
    /// Asks with this deadline, or tells without one.
    pub(super) send: fn(&ActorSystem, ActorRef<I>, &Bytes, Option<Duration>) -> Relayed,
}

pub(super) type Relayed = LocalBoxFuture<'static, Result<Bytes, AskError>>;

impl<I: Interface> Relay<I> {
    /// The relay of a message.
    #[must_use]
    pub fn of<M: RemoteMessage>() -> Self
    where
        I: Accepts<M>,
    {
        Self { id: M::ID, send: send::<I, M> }
    }
}

fn send<I: Accepts<M>, M: RemoteMessage>(
    system: &ActorSystem,
    actor: ActorRef<I>,
    body: &Bytes,
    deadline: Option<Duration>,
) -> Relayed {
    let core = &system.core;
    let message = Decoder::new(core.clone()).decode_guarded(body, core.settings.limits.message_bytes_max);
    let message = message.map_err(|error| core.unreadable_message(M::ID, &error));
    Box::pin(async move {
        let message: M = message?;
        let Some(deadline) = deadline else { return actor.tell(message).await.map(|()| Bytes::new()) };
        let (answer, mut out) = (actor.ask(message).deadline(deadline).await?, BytesMut::new());
        encode(&answer, Form::Named, &mut out).map_err(|_| AskError::unknown(Cause::Encode))?;
        Ok(out.freeze())
    })
}
