//! From a queued message straight to the actor's handler, without an envelope: one entry per actor type and message.
//!
//! The handler stays plain actix; what it gives back goes through `MessageResponse`, so futures work as they do in actix. An answer itself
//! needs no such way.

use std::any::{Any, type_name};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use actix::dev::MessageResponse;
use actix::{Actor, Context, Handler, Message, MessageResult};
use bytes::Bytes;
use serde::Serialize;
use synod_telemetry::{TraceContext, TraceSampler};
use synod_transport::{Lane, Role};
use synod_wire::error::{AskError, Cause};
use synod_wire::scope::DecodeRefusals;
use synod_wire::{Call, DecodeError, Decoder, Form, Head, MessageSource, Schema, SharedSlice, split_number};
use tokio::sync::oneshot::error::TryRecvError;

use super::deferred::{Answering, Deferred, Executor};
use super::handler_scope::{HandlerScope, keep_in_scope};
use super::open_answers::{OpenAnswers, Requester};
use super::reply_path::ReplyPath;
use crate::actor::bond_messages::is_genuine;
use crate::actor::call_rules::{RuledCall, RuledMessage};
use crate::actor::core::Core;
use crate::actor::mailbox::ask_table::{AskEvent, AskId};
use crate::actor::mailbox::item::LocalItem;
use crate::actor::mailbox::local_message::{LocalCall, SenderContext, known};
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::offer::{EncodedAsk, Offered, UntypedEntry, is_of_the_node};
use crate::actor::remote_message::RemoteMessage;
use crate::actor::sending::local_ask::{ask_encoded, ask_ruled};
use crate::actor::sending::route::Local;
use crate::links::Session;

/// A tell up to this size is copied while its future runs, so that it does not keep its receive buffer in memory.
const COPY_BYTES_MAX: usize = 16 << 10;

/// What a panic leaves behind.
pub(crate) type Panic = Box<dyn Any + Send>;

/// How one actor type handles one message, from here and from elsewhere.
pub struct Entry<A: Actor<Context = Context<A>>> {
    pub(crate) local: LocalEntry<A>,
    pub(crate) remote: RemoteEntry<A>,
    /// The message's id, and how to ask without its type.
    pub(crate) named_ask: UntypedEntry,
    pub(crate) takes_caller: bool,
}

/// Gives what an asker is to be told.
pub(crate) type LocalEntry<A> =
    fn(&mut A, &mut Context<A>, &DispatchContext<'_>, LocalItem) -> Result<Option<(AskId, AskEvent)>, Panic>;
pub(crate) type RemoteEntry<A> =
    fn(&mut A, &mut Context<A>, &DispatchContext<'_>, &mut Decoder, RemoteDelivery<'_>) -> Result<(), Panic>;

/// What an entry finds around the actor.
pub(crate) struct DispatchContext<'a> {
    pub(crate) core: &'a Arc<Core>,
    pub(crate) mailbox: &'a Arc<Mailbox>,
    pub(crate) open: &'a OpenAnswers,
}

/// A message of another node.
pub(crate) struct RemoteDelivery<'a> {
    pub(crate) session: &'a Arc<Session>,
    pub(crate) head: Head,
    pub(crate) body: SharedSlice<'a>,
}

impl<A: Actor<Context = Context<A>>> Entry<A> {
    /// The entry for a message that the actor handles.
    #[must_use]
    pub fn of<M>() -> Self
    where
        M: RemoteMessage,
        A: Handler<M>,
        M::Result: Serialize + Send,
    {
        let ruled = if const { is_of_the_node(M::ID) } { None } else { Some(RuledMessage::of::<M>()) };
        Self {
            local: local::<A, M>,
            remote: remote::<A, M>,
            named_ask: UntypedEntry { id: M::ID, ask: ask_encoded::<M> as EncodedAsk, ruled },
            takes_caller: Schema::has_caller(M::describe),
        }
    }
}

fn local<A, M>(
    actor: &mut A,
    ctx: &mut Context<A>,
    around: &DispatchContext<'_>,
    item: LocalItem,
) -> Result<Option<(AskId, AskEvent)>, Panic>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: RemoteMessage,
    M::Result: Send,
{
    let LocalItem { ask, call, .. } = item;
    let mut call = known::<M>(call);
    let Some(ask) = ask else {
        let (message, sender) = call.take_message();
        if let Some(later) =
            tell(actor, ctx, around, message, sender).inspect_err(|_| around.panicked(M::ID))?
        {
            around.keep_open(Requester::LocalTell(M::ID), later.then(drop));
        }
        return Ok(None);
    };
    if !around.mailbox.is_awaited(ask) {
        // The asker has given up; as in actix, what was not begun is not done.
        around.core.counters.cancelled.inc();
        return Ok(None);
    }
    let (message, sender) = call.take_message();
    let response = self::ask(actor, ctx, message, sender)
        .inspect_err(|_| around.mailbox.tell(ask, AskEvent::Failed(AskError::unknown(Cause::Panicked))))?;
    let event = match response {
        Response::Ready(answer) => {
            *call = LocalCall::Answer(answer);
            AskEvent::Answered(call)
        }
        Response::Later(later) if !around.mailbox.offer.is_of_the_program => {
            *call = LocalCall::Later(later.receiver);
            AskEvent::Begun(call)
        }
        Response::Later(later) => {
            let mailbox = around.mailbox.clone();
            let deliver = move |answer| {
                *call = LocalCall::Answer(answer);
                mailbox.tell(ask, AskEvent::Answered(call));
            };
            around.keep_open(Requester::LocalAsk(ask), later.then(deliver));
            return Ok(None);
        }
        Response::Never => AskEvent::Failed(AskError::unknown(Cause::Cancelled)),
    };
    Ok(Some((ask, event)))
}

fn remote<A, M>(
    actor: &mut A,
    ctx: &mut Context<A>,
    around: &DispatchContext<'_>,
    decoder: &mut Decoder,
    arrival: RemoteDelivery<'_>,
) -> Result<(), Panic>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: RemoteMessage,
    M::Result: Serialize + Send,
{
    let core = around.core;
    let limit = core.settings.limits.message_bytes_max;
    let refusals = (arrival.session.peer().role == Role::Client).then(|| DecodeRefusals::CALLERS.enter());
    // A `Deserialize` that panics is the message's fault, not the actor's.
    let message = decoder.decode_guarded::<M>(arrival.body, limit);
    drop(refusals);
    let message = match message {
        Ok(message) => message,
        Err(error) => {
            arrival.handle_undecoded(around, M::ID, &error);
            return Ok(());
        }
    };
    if !const { is_of_the_node(M::ID) } && arrival.refuses_lost_argument(around, M::ID) {
        return Ok(());
    }
    if !is_genuine(&message, arrival.session.peer()) {
        arrival.refuse(core, AskError::not_executed(Cause::Denied));
        return Ok(());
    }
    let sender = SenderContext { parent: arrival.parent(core), restriction: None, caller: None };
    let panicked = |_: &Panic| arrival.refuse(core, AskError::unknown(Cause::Panicked));
    let Head::Ask(correlation, call) = &arrival.head else {
        if let Some(later) = tell(actor, ctx, around, message, sender).inspect_err(panicked)? {
            around.keep_open(arrival.requester(), later.then(drop));
        }
        return Ok(());
    };
    let Some(answering) = arrival.admit(core, *correlation, call) else { return Ok(()) };
    let response = ask(actor, ctx, message, sender).inspect_err(panicked)?;
    match response {
        Response::Ready(result) => answering.give(core, &result),
        Response::Never => answering.fail(core, AskError::unknown(Cause::Cancelled)),
        Response::Later(later) if !around.mailbox.offer.is_of_the_program => {
            answering.give_later(core.clone(), later.receiver)
        }
        Response::Later(later) => {
            around.keep_open(arrival.requester(), later.then(answering.delivery(core.clone())))
        }
    }
    Ok(())
}

impl DispatchContext<'_> {
    /// Reports a local tell whose handler panicked.
    #[cold]
    fn panicked(&self, message: &str) {
        self.core.local_dead_letter(self.mailbox.actor, message, AskError::unknown(Cause::Panicked));
    }

    fn keep_open(&self, requester: Requester, answering: (Answering, Executor)) {
        self.open.add(self.core, self.mailbox, requester, answering);
    }
}

impl RemoteDelivery<'_> {
    /// Refuses the message, unless it is a member's ask with rules. That one enters the mailbox again once it is converted.
    fn handle_undecoded(
        &self,
        &DispatchContext { core, mailbox, .. }: &DispatchContext<'_>,
        id: &str,
        error: &DecodeError,
    ) {
        let ruled = RuledCall::in_body(self.body.bytes).filter(|_| self.session.peer().role == Role::Member);
        let (Some(ruled), Head::Ask(correlation, call)) = (ruled, &self.head) else {
            return self.refuse(core, core.unreadable_message(id, error));
        };
        let (number, message) = split_number(call.message);
        let is_asked = |it: &Offered| it.number == number && !is_of_the_node(it.name);
        let Some(interface) = mailbox.offer.interfaces.iter().position(is_asked) else {
            return self.refuse(core, AskError::not_executed(Cause::Decode));
        };
        let Some(answering) = self.admit(core, *correlation, call) else { return };
        let limit =
            call.deadline_ms.map_or(core.settings.limits.ask_timeout, |it| Duration::from_millis(it.into()));
        let to = Local { mailbox: mailbox.clone(), interface: interface as u16 };
        let answer = ask_ruled(core, to, RuledCall { message: message.into(), ..ruled }, limit);
        answering.give_encoded(core.clone(), answer, self.parent(core));
    }

    /// Refuses the message if it would run without one of its arguments, and says whether it did.
    fn refuses_lost_argument(
        &self,
        &DispatchContext { core, mailbox, .. }: &DispatchContext<'_>,
        id: &str,
    ) -> bool {
        let checked = mailbox.offer.check_parameters(id, self.body.bytes, MessageSource::Node);
        checked.inspect_err(|lost| self.refuse(core, core.unreadable_message(id, lost))).is_err()
    }

    fn requester(&self) -> Requester {
        let body = if matches!(self.head, Head::Ask(..)) {
            Bytes::new()
        } else if self.body.bytes.len() <= COPY_BYTES_MAX {
            Bytes::copy_from_slice(self.body.bytes)
        } else {
            self.body.keep()
        };
        Requester::Remote(self.session.clone(), self.head.clone(), body)
    }

    #[cold]
    fn refuse(&self, core: &Arc<Core>, error: AskError) {
        core.refuse(self.session, &self.head, &self.body.keep(), error);
    }

    #[inline]
    fn parent(&self, core: &Core) -> Option<TraceContext> {
        match &self.head {
            Head::Tell(call) | Head::Ask(_, call) if call.reserved.is_some() => {
                parent_of(core, self.session, call)
            }
            _ => None,
        }
    }

    /// The way back for an ask. Refuses the ask if its peer has too many open ones.
    #[inline]
    fn admit(&self, core: &Arc<Core>, correlation: u64, call: &Call) -> Option<ReplyPath> {
        if self.session.shares.asks.is_full(core.settings.limits.peer_asks_max) {
            core.limit_reached("asks");
            self.refuse(core, AskError::not_executed(Cause::LinkFull));
            return None;
        }
        let form = if call.named { Form::Named } else { Form::Compact };
        let lane = Lane::for_target(call.target);
        Some(ReplyPath { session: self.session.clone(), correlation, lane, form, within_turn: true })
    }
}

/// The span from which a message was sent. A client is outside the cluster, so it cannot force sampling.
#[cold]
fn parent_of(core: &Core, session: &Session, call: &Call) -> Option<TraceContext> {
    let (trace, span) = call.reserved.as_ref()?.trace?;
    let is_followed = session.peer().role != Role::Client
        || core.trace_sampler.get().is_some_and(TraceSampler::follows_client);
    TraceContext::from_ids(trace, span).filter(|_| is_followed)
}

/// Calls the handler in the span and under the restriction of the message's sender.
fn handle<A, M>(
    actor: &mut A,
    ctx: &mut Context<A>,
    message: M,
    sender: SenderContext,
) -> <A as Handler<M>>::Result
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: RemoteMessage,
{
    let scope = HandlerScope::of(sender, M::ID, type_name::<A>());
    let _entered = scope.as_ref().map(HandlerScope::enter);
    let mut response = actor.handle(message, ctx);
    if let Some(scope) = &scope {
        keep_in_scope::<A, M::Result>(&mut response, scope);
    }
    response
}

/// Has a message handled that wants no answer.
fn tell<A, M>(
    actor: &mut A,
    ctx: &mut Context<A>,
    around: &DispatchContext<'_>,
    message: M,
    sender: SenderContext,
) -> Result<Option<Deferred<M::Result>>, Panic>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: RemoteMessage,
{
    // After a panic the actor is replaced by a new one, so nobody sees it half changed.
    catch_unwind(AssertUnwindSafe(|| {
        let response = at_once::<M, _>(handle::<A, M>(actor, ctx, message, sender)).err()?;
        if !around.mailbox.offer.is_of_the_program {
            response.handle(ctx, None);
            return None;
        }
        match Response::from(Deferred::of::<A, M, _>(response, ctx)) {
            Response::Later(later) => Some(later),
            Response::Ready(_) | Response::Never => None,
        }
    }))
}

/// What a handler's response is for somebody who has asked.
enum Response<R> {
    Ready(R),
    Later(Deferred<R>),
    /// The handler has let go of whom to answer.
    Never,
}

impl<R> From<Deferred<R>> for Response<R> {
    fn from(mut later: Deferred<R>) -> Self {
        match later.receiver.try_recv() {
            Ok(answer) => Self::Ready(answer),
            Err(TryRecvError::Empty) => Self::Later(later),
            Err(TryRecvError::Closed) => Self::Never,
        }
    }
}

/// Has a message handled that wants an answer.
fn ask<A, M>(
    actor: &mut A,
    ctx: &mut Context<A>,
    message: M,
    sender: SenderContext,
) -> Result<Response<M::Result>, Panic>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: RemoteMessage,
{
    catch_unwind(AssertUnwindSafe(|| {
        let response = match at_once::<M, _>(handle::<A, M>(actor, ctx, message, sender)) {
            Ok(answer) => return Response::Ready(answer),
            Err(response) => response,
        };
        Deferred::of::<A, M, _>(response, ctx).into()
    }))
}

/// The answer, if the response is that and nothing more: then there is no need for a channel. Gives back any other response.
fn at_once<M: Message + 'static, T: 'static>(response: T) -> Result<M::Result, T> {
    let mut response = Some(response);
    let any: &mut dyn Any = &mut response;
    if let Some(answer) = any.downcast_mut::<Option<M::Result>>().and_then(Option::take) {
        return Ok(answer);
    }
    if let Some(result) = any.downcast_mut::<Option<MessageResult<M>>>().and_then(Option::take) {
        return Ok(result.0);
    }
    Err(response.expect("nobody has taken it"))
}
