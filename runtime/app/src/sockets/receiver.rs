//! Starts the actor of a socket, and hands it the client's messages. The connection sees it without its types.

use std::any::Any;
use std::fmt::Display;
use std::future::ready;
use std::time::Duration;

use actix_web::ResponseError;
use actix_web::http::StatusCode;
use futures_util::future::LocalBoxFuture;
use serde::de::DeserializeOwned;
use synod::actor::{
    Accepts, ActorRef, ActorSystem, Interface, Invocation, Reason, Remote, RemoteMessage, Serves, SpawnError,
};
use synod::error::{AskError, Cause};

use crate::http::HttpError;
use crate::sockets::close::{
    CloseCause, INTERNAL_ERROR, INVALID_DATA, NORMAL, SERVICE_RESTART, TRY_AGAIN_LATER, UNSUPPORTED_DATA,
};
use crate::sockets::codec::{Opcode, WholeMessage};
use crate::sockets::socket::Socket;

/// Maximum time for one message of the client.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const NODE_STOPS: &str = "the node stops: connect again";

/// What the method for a client's messages returns: `()`, or `Result<(), E>`.
///
/// An `Err` closes the socket with its text. The code is 1013 for an [`AskError`] that a later attempt may not meet, and otherwise 1011.
#[diagnostic::on_unimplemented(
    message = "the method for a socket's messages returns `{Self}`, which the client would not get",
    note = "return `()` or `Result<(), E>`, and answer the client by `socket.send(…)`"
)]
pub trait ReceiveAnswer {
    /// The close code and the reason.
    #[doc(hidden)]
    fn failure(&self) -> Option<(u16, String)>;
}

/// The work on one message. An error closes the socket.
pub(crate) type MessageHandling = LocalBoxFuture<'static, Result<(), CloseCause>>;

/// What takes the messages of one client.
pub(crate) trait MessageReceiver {
    fn receive(&self, message: WholeMessage) -> MessageHandling;

    /// Completes when it has stopped.
    fn ended(&self) -> LocalBoxFuture<'_, CloseCause>;

    /// Stops it after its present work.
    fn drain(&self);

    fn kill(&self);
}

/// Drains the actor when it is dropped, because an actor outlives its references.
struct ActorReceiver<I: Interface> {
    system: ActorSystem,
    reference: ActorRef<I>,
    ask: JsonAsk,
}

type JsonAsk = Box<dyn Fn(&[u8]) -> serde_json::Result<MessageHandling>>;

impl ReceiveAnswer for () {
    fn failure(&self) -> Option<(u16, String)> {
        None
    }
}

impl<E: Display + 'static> ReceiveAnswer for Result<(), E> {
    fn failure(&self) -> Option<(u16, String)> {
        self.as_ref().err().map(|error| failure_of(error, error.to_string()))
    }
}

/// Do not drop this future halfway: the actor would live on.
pub(crate) async fn start_actor<A, R, I, T, M>(
    socket: Socket,
    actor: A,
    receive: impl Fn(&R, T) -> Invocation<I, M> + 'static,
) -> Result<Box<dyn MessageReceiver>, SpawnError>
where
    A: Remote + Clone + Send,
    R: From<ActorRef<I>> + 'static,
    I: Serves<A> + Accepts<M>,
    T: DeserializeOwned + 'static,
    M: RemoteMessage,
    M::Result: ReceiveAnswer,
{
    let system = socket.node().system().clone();
    let mut first_instances = 1 + u8::from(A::HAS_ASYNC_METHODS);
    let factory = move || {
        // A later instance is a restart, which would go on without the state that the client relies on.
        match first_instances.checked_sub(1) {
            Some(left) => first_instances = left,
            None => socket.close(INTERNAL_ERROR, "the socket's actor has failed"),
        }
        actor.clone()
    };
    let reference = system.spawn_anonymous::<A, ()>(factory).await?.reference::<I>();
    let client = R::from(reference.clone());
    let ask: JsonAsk = Box::new(move |json: &[u8]| {
        let answer = receive(&client, serde_json::from_slice(json)?).deadline(RECEIVE_TIMEOUT);
        let handling: MessageHandling = Box::pin(async move { outcome(answer.await.map(|it| it.failure())) });
        Ok(handling)
    });
    Ok(Box::new(ActorReceiver { system, reference, ask }))
}

impl<I: Interface> MessageReceiver for ActorReceiver<I> {
    fn receive(&self, message: WholeMessage) -> MessageHandling {
        ask_with_json(&self.ask, &message)
    }

    fn ended(&self) -> LocalBoxFuture<'_, CloseCause> {
        Box::pin(async move { cause_of(self.system.watch(&self.reference).await.reason) })
    }

    fn drain(&self) {
        let _was_running = self.system.drain(&self.reference);
    }

    fn kill(&self) {
        let _was_running = self.system.kill(&self.reference);
    }
}

impl<I: Interface> Drop for ActorReceiver<I> {
    fn drop(&mut self) {
        self.drain();
    }
}

fn ask_with_json(ask: &JsonAsk, message: &WholeMessage) -> MessageHandling {
    let refusal = if message.opcode == Opcode::Text {
        match ask(&message.payload) {
            Ok(handling) => return handling,
            Err(error) => CloseCause::new(INVALID_DATA, &format!("bad message: {error}")),
        }
    } else {
        CloseCause::new(UNSUPPORTED_DATA, "binary messages are not taken: send JSON as text")
    };
    Box::pin(ready(Err(refusal)))
}

fn outcome(answer: Result<Option<(u16, String)>, AskError>) -> Result<(), CloseCause> {
    match answer {
        Ok(None) => Ok(()),
        // The actor is ending, and its reason decides the code.
        Err(error) if error == AskError::not_executed(Cause::Stopped) => Ok(()),
        Ok(Some((code, reason))) => Err(CloseCause::new(code, &reason)),
        Err(error) => {
            Err(CloseCause::new(INTERNAL_ERROR, &format!("the socket's actor has failed: {error}")))
        }
    }
}

fn failure_of(error: &dyn Any, text: String) -> (u16, String) {
    let Some(call) = error.downcast_ref::<AskError>() else { return (INTERNAL_ERROR, text) };
    let is_passing = HttpError::from(*call).status_code() == StatusCode::SERVICE_UNAVAILABLE;
    let code = if is_passing { TRY_AGAIN_LATER } else { INTERNAL_ERROR };
    (code, format!("a call of the socket's actor has failed: {text}"))
}

fn cause_of(reason: Reason) -> CloseCause {
    if reason.is_orderly() {
        CloseCause::new(NORMAL, "")
    } else if reason == Reason::Shutdown {
        CloseCause::new(SERVICE_RESTART, NODE_STOPS)
    } else {
        CloseCause::new(INTERNAL_ERROR, &format!("the socket's actor has ended: {}", reason.as_str()))
    }
}
