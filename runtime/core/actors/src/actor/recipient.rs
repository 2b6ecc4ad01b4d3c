//! An actix `Recipient` for an actor of any node. A local actix actor forwards its messages.

use actix::dev::channel::channel;
use actix::dev::{MessageResponse, OneshotSender};
use actix::fut::wrap_future;
use actix::{Actor, Addr, AsyncContext, Context, Handler, Recipient};
use futures_util::FutureExt;

use super::dead_letter::DeadLetter;
use super::interface::{Accepts, Interface};
use super::reference::ActorRef;
use super::remote_message::RemoteMessage;
use super::target::Target;
use crate::env::spawn_boxed;

/// As in an actix mailbox.
const CAPACITY: usize = 16;

impl<I: Interface> ActorRef<I> {
    /// The actor as a `Recipient`, for code that knows only actix. Each call starts a task, so clone the result.
    ///
    /// `do_send` and `try_send` tell, and a failure is a dead letter. `send` asks, and any failure is `MailboxError::Closed`,
    /// so take its outcome as unknown. The recipient of an unbound reference is closed.
    #[must_use]
    pub fn recipient<M: RemoteMessage>(&self) -> Recipient<M>
    where
        I: Accepts<M>,
    {
        let (sender, receiver) = channel(CAPACITY);
        if let Some(core) = self.core() {
            let actor = RecipientActor(self.clone());
            core.settings
                .env
                .spawner
                .start_at(0, Box::new(|| drop(Context::with_receiver(receiver).run(actor))));
        }
        Addr::new(sender).recipient()
    }
}

/// Ends with its last recipient.
struct RecipientActor<I>(ActorRef<I>);

/// Only a response learns whether the sender waits for an answer.
struct RecipientResponse<I, M>(ActorRef<I>, M);

impl<I: Interface> Actor for RecipientActor<I> {
    type Context = Context<Self>;
}

impl<I: Accepts<M>, M: RemoteMessage> Handler<M> for RecipientActor<I> {
    type Result = RecipientResponse<I, M>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Self::Result {
        RecipientResponse(self.0.clone(), message)
    }
}

impl<I: Accepts<M>, M: RemoteMessage> MessageResponse<RecipientActor<I>, M> for RecipientResponse<I, M> {
    fn handle(self, ctx: &mut Context<RecipientActor<I>>, asker: Option<OneshotSender<M::Result>>) {
        let Self(to, message) = self;
        let Some(asker) = asker else { return ctx.wait(wrap_future(tell(to, message))) };
        let mut asking = to.ask(message).map(|answer| drop(answer.map(|answer| asker.send(answer))));
        // The first poll sends it, before the next message.
        if (&mut asking).now_or_never().is_none() {
            spawn_boxed(asking);
        }
    }
}

async fn tell<I: Accepts<M>, M: RemoteMessage>(to: ActorRef<I>, message: M) {
    if let (Err(error), Some(core)) = (to.tell(message).await, to.core()) {
        let Target { node, actor, .. } = to.target();
        core.dead_letter(DeadLetter { node, actor, message: M::ID.to_owned(), error, body: None });
    }
}
