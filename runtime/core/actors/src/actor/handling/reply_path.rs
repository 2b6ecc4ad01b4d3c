//! Encodes the answer to a remote ask, and sends it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Serialize;
use synod_telemetry::{TraceContext, TraceSpan};
use synod_transport::{FrameWriter, Lane};
use synod_wire::error::{AskError, Cause};
use synod_wire::slice::slice_of_field;
use synod_wire::{Encodable, Form, Head, Verbatim, gather};
use tokio::sync::oneshot;

use crate::actor::core::Core;
use crate::env::spawn_boxed;
use crate::links::{LinkSendError, Session, put_value};

/// The way back of one remote ask.
pub(super) struct ReplyPath {
    pub(super) session: Arc<Session>,
    pub(super) correlation: u64,
    pub(super) lane: Lane,
    pub(super) form: Form,
    /// Whether the actor goes on with its turn, and sends all answers of it together.
    pub(super) within_turn: bool,
}

impl ReplyPath {
    pub(super) fn give(self, core: &Core, result: &dyn Encodable) {
        let correlation = self.correlation;
        let head = Head::Reply { correlation, stream: false };
        // A `Serialize` that panics spoils this answer and nothing else: the actor has done its work.
        let sent = catch_unwind(AssertUnwindSafe(|| {
            let body = &mut |out: &mut FrameWriter| put_value(result, self.form, out, slice_of_field);
            if self.within_turn {
                self.session.hold(self.lane, &head, body)
            } else {
                self.session.send(self.lane, &head, body)
            }
        }));
        match sent.unwrap_or(Err(LinkSendError::Encode)) {
            // A link that is gone has failed the ask at the other end, and answers have no window.
            Ok(()) | Err(LinkSendError::Closed | LinkSendError::Exhausted | LinkSendError::Gone) => {}
            Err(LinkSendError::Encode) => self.fail(core, AskError::unknown(Cause::Encode)),
            // Large fields are not copied: they would be in memory twice for as long as the link is slow.
            Err(LinkSendError::Full | LinkSendError::TooLarge) => {
                match gather(result, self.form, slice_of_field) {
                    Err(_) => self.fail(core, AskError::unknown(Cause::Encode)),
                    Ok(body) if body.len() > core.settings.limits.message_bytes_max => {
                        self.fail(core, AskError::unknown(Cause::TooLarge));
                    }
                    Ok(body) => core.send_later(self.session, self.lane, head, body),
                }
            }
        }
    }

    /// Spawns the task that waits for the answer. Its type depends on the answer alone, so that messages share its code.
    pub(super) fn give_later<R: Serialize + 'static>(self, core: Arc<Core>, receiver: oneshot::Receiver<R>) {
        let session = self.session.clone();
        session.shares.asks.add(1);
        let answering = Self { within_turn: false, ..self };
        spawn_boxed(async move {
            match receiver.await {
                Ok(result) => answering.give(&core, &result),
                Err(_) => answering.fail(&core, AskError::unknown(Cause::Cancelled)),
            }
            session.shares.asks.give(1);
        });
    }

    /// The same for an answer that is encoded already.
    pub(super) fn give_encoded(
        self,
        core: Arc<Core>,
        answer: BoxFuture<'static, Result<Bytes, AskError>>,
        parent: Option<TraceContext>,
    ) {
        let (session, span) = (self.session.clone(), parent.map(TraceSpan::passing));
        session.shares.asks.add(1);
        let answering = Self { within_turn: false, ..self };
        spawn_boxed(async move {
            match TraceSpan::around(span.as_ref(), pin!(answer)).await {
                Ok(answer) => answering.give(&core, &Verbatim(answer)),
                Err(error) => answering.fail(&core, error),
            }
            session.shares.asks.give(1);
        });
    }

    /// Like [`Self::give`], after the turn of the message.
    pub(super) fn delivery<R: Serialize>(self, core: Arc<Core>) -> impl FnOnce(R) {
        move |answer| Self { within_turn: false, ..self }.give(&core, &answer)
    }

    pub(super) fn fail(self, core: &Core, error: AskError) {
        let head = Head::Failure { correlation: self.correlation, error };
        core.send(self.session, self.lane, head, Bytes::new());
    }
}
