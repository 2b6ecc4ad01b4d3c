//! A message on its way to an actor of the same node: the value itself, in a box, in which its answer comes back.
//!
//! Not for messages from other nodes, which are frames until the target's own thread decodes them.

use std::any::Any;
use std::mem;

use actix::Message;
use synod_telemetry::TraceContext;
use synod_wire::WireId;
use tokio::sync::oneshot;

use crate::actor::call_rules::CallEffect;
use crate::actor::share_counter::CallerShare;

/// A boxed [`LocalCall`] whose type only its dispatch entry and its asker know.
pub(crate) trait LocalMessage: Any + Send {
    /// The message's id.
    fn id(&self) -> &'static str;
}

/// What a handler inherits from the sender of its message.
#[derive(Clone, Copy, Default)]
pub(crate) struct SenderContext {
    pub(crate) parent: Option<TraceContext>,
    /// Set if the sender may only read, or has a share.
    pub(crate) restriction: Option<CallEffect>,
    /// The hash of the caller whose share the sender has. A whole share would make each message larger to dispatch.
    pub(crate) caller: Option<u64>,
}

impl SenderContext {
    fn of(parent: Option<TraceContext>, restriction: Option<CallEffect>) -> Self {
        let share = restriction.and(CallerShare::current());
        Self { parent, restriction, caller: share.map(|share| share.caller) }
    }
}

/// A message, and later its answer.
pub(crate) enum LocalCall<M: Message> {
    Message(M),
    /// A message from a sampled span, a reader or a caller with a share. In a box, so that other messages are no larger for it.
    WithContext(Box<(M, SenderContext)>),
    Answer(M::Result),
    /// Where the answer will come.
    Later(oneshot::Receiver<M::Result>),
    /// What was in it was taken out.
    Nothing,
}

impl<M: Message> LocalCall<M> {
    /// A message that is sent now, from the span that this thread is in.
    pub(crate) fn new(message: M, restriction: Option<CallEffect>) -> Self {
        match TraceContext::current() {
            None if restriction.is_none() => Self::Message(message),
            parent => Self::WithContext(Box::new((message, SenderContext::of(parent, restriction)))),
        }
    }

    /// Takes the message out, with the context of its sender.
    pub(crate) fn take_message(&mut self) -> (M, SenderContext) {
        match mem::replace(self, Self::Nothing) {
            Self::Message(message) => (message, SenderContext::default()),
            Self::WithContext(both) => *both,
            Self::Answer(_) | Self::Later(_) | Self::Nothing => unreachable!("a message is handled once"),
        }
    }
}

/// The box as whoever knows the message's type sees it.
pub(crate) fn known<M: Message + 'static>(call: Box<dyn LocalMessage>) -> Box<LocalCall<M>> {
    let call: Box<dyn Any> = call;
    call.downcast().expect("a reference names its message by the interface's own table")
}

impl<M> LocalMessage for LocalCall<M>
where
    M: Message + WireId + Send + 'static,
    M::Result: Send,
{
    fn id(&self) -> &'static str {
        M::ID
    }
}
