//! The ways to send a message that only an entity can take.

use std::time::{Duration, SystemTime};

use easy_ext::ext;
use synod_actors::actor::{Accepts, Invocation, RemoteMessage};
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::error::Cause;

use crate::features::idempotency::calls::{IdempotencyError, ask_idempotent};
use crate::features::live::typed_read::{LiveRead, following_read, live_read};
use crate::model::entity::{Entity, Live, Receive};
use crate::model::one_way::{check_infallible, check_no_parameters};
use crate::model::typed::EntityKind;

/// Sends an [`Invocation`] in the ways that only an entity supports. The prelude imports it.
#[ext(EntityCall)]
impl<I: Accepts<M>, M: RemoteMessage> Invocation<I, M> {
    /// Asks an entity, which handles the message once for this key and gives each repetition the first answer.
    ///
    /// A key is kept for 24 hours, or as [`Kinds::with_keys_kept`](crate::model::kinds::registry::Kinds::with_keys_kept) says.
    ///
    /// # Errors
    /// [`IdempotencyError`]. An actor takes no keys, and the ask fails with `Unsupported`.
    pub async fn idempotent(self, key: &str) -> Result<M::Result, IdempotencyError> {
        ask_idempotent(self, key).await
    }

    /// Watches a method that only reads. The first answer has every write that was acknowledged before. A slow reader gets the latest answer.
    pub fn live(self) -> LiveRead<M::Result> {
        live_read(self)
    }

    /// Watches a method that reads one ascending [page](crate::model::collections::range::RowRange::page) of a collection.
    ///
    /// Each page begins after the last row of the one before, so each row comes once. Only the first page may be empty.
    /// A new row below the cursor ends the read with [`LiveReadError::Restored`](crate::LiveReadError::Restored), also if it comes while no reader is open.
    pub fn follow(self) -> LiveRead<M::Result> {
        following_read(self)
    }

    /// Sends the message together with the events of `from`, as [`Live::send`] does. The method must not return a `Result`.
    pub fn send<E: Entity>(self, from: &mut Live<'_, E>)
    where
        I: EntityKind,
    {
        const { check_infallible::<M>() };
        self.send_ignoring_error(from);
    }

    /// Sends the message to a method that returns a `Result`, as [`Live::send_ignoring_error`] does.
    pub fn send_ignoring_error<E: Entity>(self, from: &mut Live<'_, E>)
    where
        I: EntityKind,
    {
        match self.to.entity_name() {
            Some(name) => from.send_ignoring_error::<I, M>(kind_of(name), id_of(name), self.message),
            None => from.turn.fault = Some(Cause::NoSuchActor),
        }
    }

    /// Sends the entity itself the message after a while, as [`Live::remind`] does. The method must not return a `Result`.
    ///
    /// The message's id names the reminder, so it replaces an earlier one of the same method.
    /// For a method with parameters this does not compile: give [`Live::remind`] a name.
    ///
    /// # Panics
    /// If the message is addressed to another entity than [`Live::this`].
    pub fn remind<E: Receive<M>>(self, entity: &mut Live<'_, E>, after: Duration)
    where
        I: EntityKind,
    {
        const { check_infallible::<M>() };
        const { check_no_parameters::<M>() };
        let message = into_reminder(self, entity);
        entity.remind_ignoring_error(M::ID, after, message);
    }

    /// As [`Invocation::remind`], for a method that returns a `Result`. See [`Live::remind_ignoring_error`].
    ///
    /// # Panics
    /// If the message is addressed to another entity than [`Live::this`].
    pub fn remind_ignoring_error<E: Receive<M>>(self, entity: &mut Live<'_, E>, after: Duration)
    where
        I: EntityKind,
    {
        const { check_no_parameters::<M>() };
        let message = into_reminder(self, entity);
        entity.remind_ignoring_error(M::ID, after, message);
    }

    /// As [`Invocation::remind`], at a date.
    ///
    /// # Panics
    /// If the message is addressed to another entity than [`Live::this`].
    pub fn remind_at<E: Receive<M>>(self, entity: &mut Live<'_, E>, at: SystemTime)
    where
        I: EntityKind,
    {
        const { check_infallible::<M>() };
        const { check_no_parameters::<M>() };
        let message = into_reminder(self, entity);
        entity.remind_at_ignoring_error(M::ID, at, message);
    }

    /// As [`Invocation::remind_ignoring_error`], at a date.
    ///
    /// # Panics
    /// If the message is addressed to another entity than [`Live::this`].
    pub fn remind_at_ignoring_error<E: Receive<M>>(self, entity: &mut Live<'_, E>, at: SystemTime)
    where
        I: EntityKind,
    {
        const { check_no_parameters::<M>() };
        let message = into_reminder(self, entity);
        entity.remind_at_ignoring_error(M::ID, at, message);
    }
}

fn into_reminder<I: Accepts<M>, M: RemoteMessage, E>(call: Invocation<I, M>, entity: &Live<'_, E>) -> M {
    let is_own = call.to.entity_name() == Some(&entity.turn.name);
    assert!(is_own, "an entity reminds only itself, not {:?}: begin with `this()`", call.to);
    call.message
}
