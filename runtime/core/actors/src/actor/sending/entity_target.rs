//! An entity as the target of a reference: its kind and id. A service above finds its node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use synod_telemetry::TraceContext;
use synod_transport::PeerName;
use synod_wire::error::{AskError, Cause};
use synod_wire::{Decoder, Form, encode_erased};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::actor::call_rules::{CallRefusal, CallRules, RuledCall};
use crate::actor::core::Core;
use crate::actor::entity_router::{EntityEnvelope, EntityReplySender, EntityRouter, TRANSIENT, number_of};
use crate::actor::open_tells::TellCompletion;
use crate::actor::remote_message::{ErasedMessage, RemoteMessage, RemoteValue};
use crate::overload::{PossibleEffect, RequestMark};

/// How long the first waiter for an entity waits before it looks for room again.
const PAUSE: Duration = Duration::from_millis(5);
/// A shard that makes progress extends the wait of a tell for room by up to this time. Otherwise its senders could pile up for ever.
const ROOM_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum length of `kind/id`, with the mark of a transient entity. The host checks the id exactly.
const NAME_BYTES_MAX: usize = 1 + 63 + 1 + 1024;

/// An entity, and the node from which it is reached.
#[derive(Clone)]
pub struct EntityTarget {
    pub name: Arc<str>,
    core: Option<Arc<Core>>,
    /// For those who ask a reference for a node: this one, or none.
    pub(crate) here: PeerName,
    /// Whether its messages come from outside the cluster.
    pub is_foreign: bool,
}

impl EntityTarget {
    pub fn new(name: Arc<str>, core: Option<Arc<Core>>) -> Self {
        let nowhere = || PeerName::new("nowhere").expect("a name");
        let here = core.as_ref().map_or_else(nowhere, |core| core.name().clone());
        Self { name, core, here, is_foreign: false }
    }

    pub fn for_outsider(self) -> Self {
        Self { is_foreign: true, ..self }
    }

    pub fn core(&self) -> Result<&Arc<Core>, AskError> {
        self.core.as_ref().ok_or(AskError::not_executed(Cause::Unbound))
    }

    /// Sends a message and waits for its answer.
    pub async fn ask<M: RemoteMessage>(&self, message: M, limit: Duration) -> Result<M::Result, AskError> {
        let asking = self.ask_erased(&message, limit);
        drop(message);
        self.decoded(asking.await)
    }

    /// Encodes the message at once, so that the caller can drop it before it waits.
    fn ask_erased<'a>(
        &'a self,
        message: &dyn ErasedMessage,
        limit: Duration,
    ) -> impl Future<Output = Result<Bytes, AskError>> + use<'a> {
        let (until, (sender, answer)) = (Instant::now() + limit, oneshot::channel());
        let envelope = self.core().and_then(|_| self.envelope(message, until, Some(sender)));
        async move {
            if let Some(asking) = self.ruled(&envelope) {
                return asking.await;
            }
            self.submit(envelope?).await?;
            let answer =
                timeout_at(until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
            answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))
        }
    }

    fn ruled(
        &self,
        envelope: &Result<EntityEnvelope, AskError>,
    ) -> Option<BoxFuture<'static, Result<Bytes, AskError>>> {
        let (rules, call) = (CallRules::current()?, envelope.as_ref().ok()?);
        if self.name.starts_with(TRANSIENT) {
            return Some(Box::pin(self.clone().ask_transient(rules, call.copy())));
        }
        self.router().ok()?.ask_by(rules, call)
    }

    async fn ask_transient(self, rules: CallRules, call: EntityEnvelope) -> Result<Bytes, AskError> {
        let body = RuledCall { rules, message: 0, body: call.body.clone() }.to_body();
        let (sender, answer) = oneshot::channel();
        self.submit(EntityEnvelope { body, answer: Some(sender), ..call.copy() }).await?;
        let answer =
            timeout_at(call.until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
        match answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled))) {
            Err(error) if error.cause == Cause::Denied => Err(CallRefusal::of_write().reported()),
            answer => answer,
        }
    }

    fn decoded<R: RemoteValue>(&self, answer: Result<Bytes, AskError>) -> Result<R, AskError> {
        let core = self.core()?;
        let decoded = Decoder::new(core.clone()).decode(&answer?, core.settings.limits.message_bytes_max);
        decoded.map_err(|_| AskError::unknown(Cause::Decode))
    }

    /// Sends a message that wants no answer, as soon as there is room. If too much work is open, it waits until the message is finished.
    pub(crate) async fn tell<M: RemoteMessage>(&self, message: M, limit: Duration) -> Result<(), AskError> {
        let (envelope, completion) = self.open_tell(&message, limit)?;
        drop(message);
        self.submit(envelope).await?;
        let Some(completion) = completion else { return Ok(()) };
        let finished =
            timeout(ROOM_TIMEOUT, completion).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
        finished.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))
    }

    /// The same without waiting.
    pub(crate) fn tell_now(&self, message: &dyn ErasedMessage) -> Result<(), AskError> {
        let limit = self.core()?.settings.limits.ask_timeout;
        let (envelope, _) = self.open_tell(message, limit)?;
        self.offer(envelope)?.map_or(Ok(()), |_refused| Err(AskError::not_executed(Cause::MailboxFull)))
    }

    fn open_tell(
        &self,
        message: &dyn ErasedMessage,
        limit: Duration,
    ) -> Result<(EntityEnvelope, Option<TellCompletion>), AskError> {
        let (core, now) = (self.core()?, Instant::now());
        let envelope = self.envelope(message, now + limit, None)?;
        let tells = if self.name.starts_with(TRANSIENT) { &core.transient_tells } else { &core.entity_tells };
        let (tell, completion) = tells.open(envelope.message, now)?;
        Ok((EntityEnvelope { tell: Some(tell), ..envelope }, completion))
    }

    /// Gives an envelope to the router. If there is no room, it waits behind the earlier calls to this entity.
    pub async fn submit(&self, envelope: EntityEnvelope) -> Result<(), AskError> {
        match self.offer(envelope)? {
            Some(refused) => Box::pin(self.wait_for_room(refused)).await,
            None => Ok(()),
        }
    }

    /// Gives the envelope back if there is no room, or if earlier calls wait for some.
    fn offer(&self, envelope: EntityEnvelope) -> Result<Option<EntityEnvelope>, AskError> {
        if self.core()?.room_waiters.has(&self.name) {
            // It may still run, so no other call of its request may be refused.
            RequestMark::count_call();
            return Ok(Some(envelope));
        }
        Ok(self.router()?.accept(envelope).err())
    }

    async fn wait_for_room(&self, mut envelope: EntityEnvelope) -> Result<(), AskError> {
        let core = self.core()?;
        let may_be_extended = envelope.answer.is_none() && !self.name.starts_with(TRANSIENT);
        let latest =
            envelope.until.checked_add(ROOM_TIMEOUT).filter(|_| may_be_extended).unwrap_or(envelope.until);
        let place = core.room_waiters.join(self.name.clone());
        while place.reach_front(latest).await {
            let Err(refused) = self.router()?.accept(envelope) else { return Ok(()) };
            if Instant::now() >= refused.until.min(latest) {
                break;
            }
            envelope = refused;
            sleep(PAUSE).await;
        }
        core.outcomes.entities.count_call(Some(Cause::MailboxFull));
        Err(AskError::not_executed(Cause::MailboxFull))
    }

    fn router(&self) -> Result<Arc<dyn EntityRouter>, AskError> {
        let core = self.core()?;
        let slot =
            if self.name.starts_with(TRANSIENT) { &core.transient_router } else { &core.entity_router };
        let router = slot.get().and_then(Weak::upgrade);
        router.ok_or(AskError::not_executed(Cause::Unreachable))
    }

    fn envelope(
        &self,
        message: &dyn ErasedMessage,
        until: Instant,
        answer: Option<EntityReplySender>,
    ) -> Result<EntityEnvelope, AskError> {
        if answer.is_none() {
            CallRules::check_write()?;
        }
        let mut body = BytesMut::new();
        encode_erased(message, Form::Named, &mut body).map_err(|_| AskError::not_executed(Cause::Encode))?;
        if body.len() > self.core()?.settings.limits.message_bytes_max / 2 || self.name.len() > NAME_BYTES_MAX
        {
            return Err(AskError::not_executed(Cause::TooLarge));
        }
        // The host of a stored entity reports whether a call has changed anything.
        let is_known_read = message.is_read() && self.name.starts_with(TRANSIENT);
        let effect = is_known_read.then_some(PossibleEffect::NONE);
        let (entity, id) = (Arc::clone(&self.name), message.message_id());
        let (message, body) = (number_of(id), body.freeze());
        let (is_foreign, trace) = (self.is_foreign, TraceContext::current().map(Box::new));
        Ok(EntityEnvelope { entity, message, id, body, until, is_foreign, answer, tell: None, trace, effect })
    }
}
