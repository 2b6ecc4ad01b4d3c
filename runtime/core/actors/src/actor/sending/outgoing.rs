//! Sending one message: into a mailbox of this node as it is, onto a link encoded.
//!
//! Knows no references; where a message goes was settled by its route.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use synod_macros::boxed;
use synod_protocols::Timestamp;
use synod_wire::address::stable_hash;
use synod_wire::error::{AskError, Cause};
use synod_wire::{Decoder, Verbatim, encode_named};
use tokio::time::timeout;

use super::remote_send::{LOST, RemoteSend};
use super::route::{Destination, Local};
use crate::actor::call_rules::{CallEffect, CallRefusal, CallRules, RuledCall};
use crate::actor::catalogue::InterfaceKey;
use crate::actor::core::Core;
use crate::actor::mailbox::item::LocalItem;
use crate::actor::mailbox::local_message::LocalCall;
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::offer::is_of_the_node;
use crate::actor::remote_message::{ErasedMessage, RemoteMessage, RemoteValue, UntypedMessage};
use crate::links::{Agreement, Flow, ReplyBody, ReplyResult, Session};
use crate::overload::{FirstCall, OpenCall, RequestMark};

/// A message that is sent as soon as it can be. In a box, for the sake of those that need not wait.
pub(crate) type DeferredSend<'a> = Pin<Box<dyn Future<Output = Result<(), AskError>> + Send + 'a>>;

/// A message to an actor, with all that does not depend on the way.
pub(crate) struct Outgoing<M: ?Sized> {
    pub(crate) key: fn() -> InterfaceKey,
    /// The message's position in the interface.
    pub(crate) position: u16,
    /// Set for the first call of an HTTP request, if it goes to another node.
    pub(crate) open_call: Option<Arc<OpenCall>>,
    pub(crate) message: M,
}

impl<M: RemoteMessage> Outgoing<M> {
    /// Sends a message that wants no answer, without waiting for anything.
    pub(crate) fn tell_now(mut self, to: &Destination) -> Result<(), AskError> {
        if let Some(entity) = to.entity() {
            return entity.tell_now(&self.message);
        }
        let core = to.core()?;
        match to.local(self.key)? {
            Some(local) => self.deliver(local),
            None => self.erased().tell_remote_now(core, to),
        }
    }

    /// Sends a message that wants no answer; where there is no link or no room yet, gives what will have sent it.
    pub(crate) fn tell(mut self, to: &Destination) -> Result<Option<DeferredSend<'_>>, AskError> {
        let core = to.core()?;
        let limit = core.settings.limits.ask_timeout;
        if let Some(entity) = to.entity() {
            return Ok(Some(Box::pin(entity.tell(self.message, limit))));
        }
        if let Some(local) = to.local(self.key)? {
            return match local.mailbox.push(self.item(local.interface, None)) {
                Ok(()) => Ok(None),
                Err((item, Cause::MailboxFull)) => {
                    Ok(Some(Box::pin(push_or_wait(core, &local.mailbox, item, limit))))
                }
                Err((_, cause)) => Err(AskError::not_executed(cause)),
            };
        }
        if self.erased().try_tell(core, to)? {
            return Ok(None);
        }
        Ok(Some(Box::pin(async move { self.erased().tell_or_wait(core, to, limit).await })))
    }

    /// Sends a message to an entity or to an actor of another node, and waits for its answer.
    pub(crate) async fn ask(mut self, to: &Destination, limit: Duration) -> Result<M::Result, AskError> {
        match to.entity() {
            Some(entity) => entity.ask(self.message, limit).await,
            None if self.open_call.is_some() => result(to, self.erased().ask_first(to, limit).await),
            None => result(to, self.erased().ask_remote(to, limit).await),
        }
    }

    fn deliver(self, local: &Local) -> Result<(), AskError> {
        let pushed = local.mailbox.push(self.item(local.interface, None));
        pushed.map_err(|(_, cause)| AskError::not_executed(cause))
    }

    /// The message as a mailbox of this node takes it.
    pub(crate) fn item(self, interface: u16, restriction: Option<CallEffect>) -> LocalItem {
        LocalItem {
            interface,
            message: self.position,
            size: u32::try_from(size_of::<M>()).unwrap_or(u32::MAX),
            ask: None,
            call: Box::new(LocalCall::new(self.message, restriction)),
        }
    }

    fn erased(&mut self) -> &mut Outgoing<dyn ErasedMessage> {
        self
    }
}

/// The way over a link, which is compiled once for all types of message.
impl Outgoing<dyn ErasedMessage> {
    fn tell_remote_now(&mut self, core: &Arc<Core>, to: &Destination) -> Result<(), AskError> {
        let route = to.route_now(self.key)?.ok_or(AskError::not_executed(Cause::Unreachable))?;
        let (session, agreement, flow) = route;
        let mut passage = self.passage(core, to, &session, &agreement, &flow)?;
        passage.tell_now().inspect_err(|error| forget_lost(to, *error))
    }

    /// Sends if the link is known and has room. Gives whether it did.
    fn try_tell(&mut self, core: &Arc<Core>, to: &Destination) -> Result<bool, AskError> {
        let known = to.linked();
        let Some(Some((session, agreement, flow))) = known.as_deref() else { return Ok(false) };
        let mut passage = self.passage(core, to, session, agreement, flow)?;
        let head = passage.tell_head();
        Ok(passage.try_send(&head).is_ok())
    }

    async fn tell_or_wait(
        &mut self,
        core: &Arc<Core>,
        to: &Destination,
        limit: Duration,
    ) -> Result<(), AskError> {
        let mut again = true;
        loop {
            let (session, agreement, flow) = to.route(self.key, limit).await?;
            let mut passage = self.passage(core, to, &session, &agreement, &flow)?;
            let head = passage.tell_head();
            match passage.send(head, limit).await {
                // The way was known and the link is gone: there may be another.
                Err(LOST) if again => to.forget(),
                sent => return sent,
            }
            again = false;
        }
    }

    /// Asks as the first call of an HTTP request, which the actor's node may refuse.
    #[boxed]
    async fn ask_first(&mut self, to: &Destination, limit: Duration) -> ReplyResult {
        let core = to.core()?;
        let deadline = core.deadline(limit);
        if let Some(open) = &self.open_call {
            open.call.note_receiver(receiver_hash(to));
        }
        let answer = self.ask_remote(to, limit).await;
        let is_refused = matches!(answer, Err(error) if error == AskError::not_executed(Cause::MailboxFull));
        if is_refused && self.open_call.take().is_some_and(|open| open.call.needs_repeat()) {
            return self.ask_remote(to, deadline.since(core.now())).await;
        }
        answer
    }

    async fn ask_remote(&mut self, to: &Destination, limit: Duration) -> ReplyResult {
        let core = to.core()?;
        let deadline = core.deadline(limit);
        if let Some(rules) = CallRules::of_reader()
            && !is_of_the_node(self.message.message_id())
        {
            return self.ask_by(rules, to, deadline).await;
        }
        let asking = match to.linked().as_deref().and_then(Option::as_ref) {
            Some((session, agreement, flow)) => {
                self.passage(core, to, session, agreement, flow)?.ask_now(deadline, limit)
            }
            None => None,
        };
        if let Some(asking) = asking {
            match asking.await {
                Err(LOST) => to.forget(),
                answer => return answer,
            }
        }
        self.ask_or_wait(core, to, deadline).await
    }

    /// Lets the actor's node apply the rules. It takes none from a client, which then sends the plain message of a lenient read.
    #[boxed]
    async fn ask_by(&mut self, rules: CallRules, to: &Destination, deadline: Timestamp) -> ReplyResult {
        let core = to.core()?;
        let body = encode_named(&self.message, None).ok_or(AskError::not_executed(Cause::Encode))?;
        let message = UntypedMessage(Verbatim(RuledCall { rules, message: 0, body }.to_body()));
        let mut ruled =
            Outgoing { key: self.key, position: self.position, open_call: self.open_call.clone(), message };
        let answer = Self::ask_or_wait(&mut ruled, core, to, deadline).await;
        let is_undecoded = matches!(answer, Err(error) if error == AskError::not_executed(Cause::Decode));
        if is_undecoded && rules.effect != CallEffect::ReadOnly {
            return self.ask_or_wait(core, to, deadline).await;
        }
        CallRefusal::in_answer(answer?.into_bytes()).map(ReplyBody::of).map_err(CallRefusal::reported)
    }

    #[boxed]
    async fn ask_or_wait(&mut self, core: &Arc<Core>, to: &Destination, deadline: Timestamp) -> ReplyResult {
        let mut again = true;
        loop {
            let left = deadline.since(core.now());
            let (session, agreement, flow) = to.route(self.key, left).await?;
            let answer = match self.passage(core, to, &session, &agreement, &flow)?.ask(deadline).await {
                Ok(asking) => asking.await,
                Err(error) => Err(error),
            };
            match answer {
                Err(LOST) if again => to.forget(),
                answer => return answer,
            }
            again = false;
        }
    }

    fn passage<'a>(
        &'a mut self,
        core: &'a Arc<Core>,
        to: &'a Destination,
        session: &'a Arc<Session>,
        agreement: &Agreement,
        flow: &'a Arc<Flow>,
    ) -> Result<RemoteSend<'a>, AskError> {
        let agreed = agreement.messages.get(usize::from(self.position)).copied().flatten();
        let agreed = agreed.ok_or(AskError::not_executed(Cause::Unsupported))?;
        let open_call = self.open_call.as_deref();
        if open_call.is_none() {
            RequestMark::note_later_message(|| receiver_hash(to));
        }
        Ok(RemoteSend { core, to, session, flow, agreed, open_call, message: &mut self.message })
    }
}

/// The value in an answer.
fn result<R: RemoteValue>(to: &Destination, answer: ReplyResult) -> Result<R, AskError> {
    let core = to.core()?;
    let limit = core.settings.limits.message_bytes_max;
    let mut decoder = Decoder::new(core.clone());
    let decoded = match answer? {
        ReplyBody::Whole(body) => decoder.decode(&body, limit),
        body => decoder.decode_copied(&body, limit),
    };
    decoded.map_err(|_| AskError::unknown(Cause::Decode))
}

/// Puts a message into a mailbox of this node as soon as there is room.
async fn push_or_wait(
    core: &Core,
    mailbox: &Mailbox,
    item: LocalItem,
    limit: Duration,
) -> Result<(), AskError> {
    let interface = mailbox.offer.interfaces[usize::from(item.interface)].name;
    let first_call = FirstCall::after_effect().filter(|_| !is_of_the_node(interface));
    let open_call = first_call.map(|call| core.interface_loads.open(interface, call));
    match timeout(limit, OpenCall::wait(open_call.as_ref(), limit, mailbox.push_or_wait(item))).await {
        Ok(Some(pushed)) => pushed.map_err(|(_, cause)| AskError::not_executed(cause)),
        Ok(None) | Err(_) => Err(AskError::not_executed(Cause::MailboxFull)),
    }
}

fn receiver_hash(to: &Destination) -> u64 {
    let (node, _, actor) = to.names();
    stable_hash(node.as_str().as_bytes()) ^ actor
}

fn forget_lost(to: &Destination, error: AskError) {
    if error == LOST {
        to.forget();
    }
}
