//! Sends one message over one link. Encodes it as soon as there is room for it.
//!
//! Knows no references and looks for no way: that was found before.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use synod_protocols::Timestamp;
use synod_telemetry::TraceContext;
use synod_transport::FrameWriter;
use synod_wire::error::{AskError, Cause};
use synod_wire::slice::slice_of_field;
use synod_wire::{Agreed, Call, Form, Gathered, Head, Reserved, gather};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::remote_request::{RemoteRequest, flush};
use super::route::Destination;
use super::window_charge::{WindowCharge, large as charge_of};
use crate::actor::core::Core;
use crate::actor::dead_letter::DeadLetter;
use crate::actor::remote_message::ErasedMessage;
use crate::links::{Flow, LinkSendError, Parcel, ReplyFuture, Session, put_value};
use crate::overload::{CallWait, OpenCall};

/// A message on its way over one link.
pub(crate) struct RemoteSend<'a> {
    pub(crate) core: &'a Arc<Core>,
    pub(crate) to: &'a Destination,
    pub(crate) session: &'a Arc<Session>,
    pub(crate) flow: &'a Arc<Flow>,
    pub(crate) agreed: Agreed,
    /// Set for the first call of an HTTP request.
    pub(crate) open_call: Option<&'a OpenCall>,
    /// Not shared, so that a message need not be `Sync`.
    pub(crate) message: &'a mut dyn ErasedMessage,
}

/// What is said of a link that is gone.
pub(crate) const LOST: AskError = AskError::not_executed(Cause::LinkLost);

impl RemoteSend<'_> {
    fn call(&self) -> Call {
        Call {
            message: self.agreed.number,
            target: self.to.actor(),
            named: self.agreed.form == Form::Named,
            reserved: TraceContext::current().map(carrying),
            ..Call::default()
        }
    }

    pub(crate) fn tell_head(&self) -> Head {
        Head::Tell(self.call())
    }

    /// Sends if there is room, and nobody waits for it.
    pub(crate) fn try_send(&mut self, head: &Head) -> Result<(), LinkSendError> {
        self.flow.admits()?;
        self.send_now(head)
    }

    fn send_now(&mut self, head: &Head) -> Result<(), LinkSendError> {
        let (message, form) = (&mut *self.message, self.agreed.form);
        self.session.send_in(self.flow, self.to.lane(), head, &mut |out| {
            put_value(message, form, out, slice_of_field)
        })
    }

    pub(crate) fn tell_now(&mut self) -> Result<(), AskError> {
        let head = self.tell_head();
        match self.try_send(&head) {
            Ok(()) => Ok(()),
            Err(LinkSendError::TooLarge) => {
                let body = self.body()?;
                let limit = self.core.settings.limits.bulk_bytes_max;
                let charged = WindowCharge::with(self.flow, charge_of(&head, &body));
                match self.session.try_place(self.to.lane(), &head, body.len(), limit) {
                    Ok(parcel) => {
                        self.carry(&head, parcel, body, charged);
                        Ok(())
                    }
                    Err(LinkSendError::Full) => Err(AskError::not_executed(Cause::LinkFull)),
                    Err(_) => Err(LOST),
                }
            }
            Err(error) => Err(told(error)),
        }
    }

    /// Sends as soon as there is room.
    pub(crate) async fn send(&mut self, head: Head, limit: Duration) -> Result<(), AskError> {
        match self.try_send(&head) {
            Err(LinkSendError::TooLarge) => {
                let body = self.body()?;
                self.send_or_wait(head, limit, LinkSendError::Full, Some(body)).await
            }
            Err(none @ (LinkSendError::Full | LinkSendError::Exhausted)) => {
                self.send_or_wait(head, limit, none, None).await
            }
            sent => sent.map_err(told),
        }
    }

    /// Sends what found `none` of the room that it needs, or is `large`. Whoever waits before the actor may learn only when it is his turn that his
    /// message is, and keeps his place. What a request has waited here is taken from the time that its header leaves it.
    async fn send_or_wait(
        &mut self,
        mut head: Head,
        limit: Duration,
        none: LinkSendError,
        mut large: Option<Gathered>,
    ) -> Result<(), AskError> {
        let until = Instant::now() + limit;
        let size = AtomicUsize::new(large.as_ref().map_or(0, Gathered::len));
        let (session, flow, lane) = (self.session, self.flow, self.to.lane());
        let under_way = self.core.settings.limits.bulk_bytes_max;
        let room = || match size.load(Ordering::Relaxed) {
            0 => session.link().ready(lane),
            size => session.room_for(lane, size, under_way).boxed(),
        };
        let send = || {
            shorten(&mut head, until);
            state_wait(&mut head, self.open_call);
            if large.is_none() {
                match self.send_now(&head) {
                    Err(LinkSendError::TooLarge) => large = Some(self.body().map_err(unsent)?),
                    sent => return sent.map(|()| None),
                }
            }
            let Some(body) = &large else { unreachable!("it is large") };
            size.store(body.len(), Ordering::Relaxed);
            session.try_place(lane, &head, body.len(), under_way).map(|parcel| {
                // Counted before whoever waits behind looks.
                Some((parcel, WindowCharge::with(flow, charge_of(&head, body))))
            })
        };
        let sent = timeout_at(until, flow.send(room, send)).await;
        let placed = sent.map_err(|_| told(none))?.map_err(told)?;
        if let (Some((parcel, charged)), Some(body)) = (placed, large) {
            let done = self.carry(&head, parcel, body, charged);
            if matches!(head, Head::Tell(_)) {
                // Nobody tells faster than the link carries. Whatever became of it: if the peer does not have it, it comes back.
                let _ = done.await;
            }
        }
        Ok(())
    }

    /// Enters the request; what is to be sent is its header. Gives also how many others wait on this link.
    fn enter(&self, deadline: Timestamp, left: Duration) -> Result<(RemoteRequest, Head, usize), AskError> {
        let (waiting, entered) = ReplyFuture::enter(self.session, deadline).ok_or(LOST)?;
        if entered.sooner {
            self.core.sweep_at(deadline, self.session);
        }
        let deadline_ms = Some(millis(left));
        let mut head = Head::Ask(waiting.correlation(), Call { deadline_ms, ..self.call() });
        state_wait(&mut head, self.open_call);
        Ok((RemoteRequest::new(waiting, self.to.actor()), head, entered.others))
    }

    /// Asks if there is room, and nobody waits for it.
    pub(crate) fn ask_now(&mut self, deadline: Timestamp, left: Duration) -> Option<RemoteRequest> {
        let (mut asking, head, others) = self.enter(deadline, left).ok()?;
        self.flow.admits().ok()?;
        let (message, form, lane) = (&mut *self.message, self.agreed.form, self.to.lane());
        let mut body = |out: &mut FrameWriter| put_value(message, form, out, slice_of_field);
        let first = self.session.hold_in(self.flow, lane, &head, &mut body).ok()?;
        asking.is_sent();
        if first {
            flush(self.session, lane, others);
        }
        Some(asking)
    }

    /// Asks as soon as there is room.
    pub(crate) async fn ask(&mut self, deadline: Timestamp) -> Result<RemoteRequest, AskError> {
        let left = deadline.since(self.core.now());
        let (mut asking, head, _) = self.enter(deadline, left)?;
        self.send(head, left).await?;
        asking.is_sent();
        Ok(asking)
    }

    /// The encoded message, if it is not too large for any way.
    fn body(&mut self) -> Result<Gathered, AskError> {
        let body = gather(self.message, self.agreed.form, slice_of_field);
        let body = body.map_err(|_| AskError::not_executed(Cause::Encode))?;
        if body.len() > self.core.settings.limits.message_bytes_max {
            return Err(AskError::not_executed(Cause::TooLarge));
        }
        Ok(body)
    }

    /// Sends the body of a large message, whatever becomes of the caller; it comes back if it does not get through. Gives where the
    /// end of that is told.
    fn carry(
        &self,
        head: &Head,
        parcel: Parcel,
        body: Gathered,
        charged: WindowCharge,
    ) -> oneshot::Receiver<()> {
        let (core, session) = (self.core.clone(), self.session.clone());
        let (target, head, id) = (self.to.target(), head.clone(), self.message.message_id());
        let (done, told) = oneshot::channel();
        self.core.run(0, async move {
            let carried = session.carry(parcel, body.clone()).await;
            match &carried {
                // It has come into its target's mailbox, which says when it leaves it.
                Ok(()) => charged.stands(),
                Err(_) => drop(charged),
            }
            // A request has failed where its message did.
            if let (Err(error), Head::Tell(_)) = (carried, head) {
                core.dead_letter(DeadLetter {
                    node: target.node,
                    actor: target.actor,
                    message: id.to_owned(),
                    error,
                    body: Some(body.join()),
                });
            }
            // The caller may have given up waiting.
            let _ = done.send(());
        });
        told
    }
}

/// The fields of a header that name the sender's span.
#[cold]
fn carrying(parent: TraceContext) -> Box<Reserved> {
    Box::new(Reserved { trace: Some(parent.ids()), ..Reserved::default() })
}

/// Leaves a request the time until its deadline.
fn shorten(head: &mut Head, until: Instant) {
    if let Head::Ask(_, Call { deadline_ms: Some(left), .. }) = head {
        *left = (*left).min(millis(until.saturating_duration_since(Instant::now())));
    }
}

/// Lets the actor's node refuse the first call of an HTTP request.
fn state_wait(head: &mut Head, open_call: Option<&OpenCall>) {
    if let (Head::Ask(_, call), Some(open_call)) = (head, open_call) {
        call.reserved.get_or_insert_default().wait = open_call.refusable_wait().map(CallWait::encode);
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

fn told(error: LinkSendError) -> AskError {
    AskError::not_executed(match error {
        LinkSendError::Closed => Cause::LinkLost,
        LinkSendError::Full => Cause::LinkFull,
        LinkSendError::TooLarge => Cause::TooLarge,
        LinkSendError::Encode => Cause::Encode,
        LinkSendError::Exhausted => Cause::MailboxFull,
        LinkSendError::Gone => Cause::Stopped,
    })
}

/// The same the other way round, for what is said before anything is sent.
fn unsent(error: AskError) -> LinkSendError {
    match error.cause {
        Cause::TooLarge => LinkSendError::TooLarge,
        _ => LinkSendError::Encode,
    }
}
