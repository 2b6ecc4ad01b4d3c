//! The task of one accepted socket. It hands messages to the actor, pings the client, and ends both sides in order.
//!
//! It does not write: the server stops polling a response while its client stalls, and this task has to go on.

use std::cell::Cell;
use std::future::pending;
use std::time::Duration;

use futures_util::future::join;
use synod::internal::actors::actor::{CallRules, CallerShare};
use tokio::time::{sleep, timeout};

use crate::sockets::close::{CloseCause, GOING_AWAY, NORMAL, SERVICE_RESTART, UNAUTHORIZED};
use crate::sockets::codec::{Opcode, WholeMessage, encode};
use crate::sockets::frame::TextFrame;
use crate::sockets::queue::SendQueue;
use crate::sockets::reader::{ClientSilence, InputStage, MessageReader};
use crate::sockets::receiver::{MessageHandling, MessageReceiver, NODE_STOPS};
use crate::sockets::socket::{Socket, SocketOwner};
use crate::token_end::TokenEnd;

/// The time between two pings, and the time that a client has to answer one.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// A node that stops closes its sockets at random within this time, so that their clients do not all return at once.
const STOP_SPREAD: Duration = Duration::from_secs(2);
/// How long the close frame waits for the actor's last messages. With the spread, it is within the grace of the port.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an actor may outlive its socket.
const KILL_TIMEOUT: Duration = Duration::from_secs(30);

/// The parts of an accepted socket.
pub(crate) struct SocketConnection {
    pub(crate) owner: SocketOwner,
    pub(crate) reader: MessageReader,
    pub(crate) receiver: Box<dyn MessageReceiver>,
    pub(crate) token_end: Option<TokenEnd>,
}

/// Gives a receiver one message at a time.
struct MessageDispatch<'a> {
    receiver: &'a dyn MessageReceiver,
    share: Option<CallerShare>,
    handling: Option<MessageHandling>,
}

impl SocketConnection {
    pub(crate) async fn run(self) {
        let Self { owner, mut reader, receiver, token_end } = self;
        let socket = owner.0.clone();
        let queue = socket.queue();
        let share = socket.request().principal.get().map(|caller| CallerShare::of(&caller.id()));
        let mut dispatch = MessageDispatch { receiver: &*receiver, share, handling: None };
        let silence = Cell::new(ClientSilence::None);
        tokio::select! {
            biased;
            _ = queue.closed() => {}
            () = end_of(token_end) => queue.close(UNAUTHORIZED, "the token has expired or was withdrawn"),
            cause = serve(&socket, &mut reader, &mut dispatch, &silence) => queue.close(cause.code, &cause.reason),
            () = ping_until_silent(queue, &silence) => queue.close(GOING_AWAY, "the client answers no ping"),
            () = socket.run_tasks() => {}
        }
        queue.statistics().count_close(close_label(queue.closed().await, reader.stage()));
        drop(owner);
        join(reader.finish(), dispatch.stop_or_kill()).await;
    }
}

impl MessageDispatch<'_> {
    /// Waits for the previous message.
    async fn begin(&mut self, message: WholeMessage) -> Result<(), CloseCause> {
        self.complete().await?;
        let handling = self.receiver.receive(message);
        self.handling = Some(match self.share {
            Some(share) => under_share(share, handling),
            None => handling,
        });
        Ok(())
    }

    async fn complete(&mut self) -> Result<(), CloseCause> {
        let Some(handling) = &mut self.handling else { return Ok(()) };
        let outcome = handling.await;
        self.handling = None;
        outcome
    }

    /// Lets the present message finish, and stops the receiver.
    async fn stop(&mut self) {
        // The socket has a cause to end already.
        let _outcome = self.complete().await;
        self.receiver.drain();
        self.receiver.ended().await;
    }

    async fn stop_or_kill(&mut self) {
        if timeout(KILL_TIMEOUT, self.stop()).await.is_err() {
            self.receiver.kill();
        }
    }
}

/// Serves the client until there is a cause to close. Then it stops the actor, whose `stopping` can still send.
async fn serve(
    socket: &Socket,
    reader: &mut MessageReader,
    dispatch: &mut MessageDispatch<'_>,
    silence: &Cell<ClientSilence>,
) -> CloseCause {
    let receiver = dispatch.receiver;
    let stop_time = async {
        socket.node().stopping().await;
        sleep(socket.queue().statistics().random_delay(STOP_SPREAD)).await;
    };
    let cause = tokio::select! {
        biased;
        cause = receiver.ended() => cause,
        () = stop_time => CloseCause::new(SERVICE_RESTART, NODE_STOPS),
        cause = read_messages(socket, reader, dispatch, silence) => cause,
    };
    let is_from_client = matches!(reader.stage(), InputStage::Closed | InputStage::Disconnected);
    if !is_from_client && !matches!(cause.code, NORMAL | SERVICE_RESTART) {
        socket.queue().statistics().log_failure(cause.code, &cause.reason);
    }
    let _late = timeout(GOODBYE_TIMEOUT, dispatch.stop()).await;
    cause
}

/// Reads one message ahead of the actor, so that a slow handler delays neither a pong nor the news of a close.
async fn read_messages(
    socket: &Socket,
    reader: &mut MessageReader,
    dispatch: &mut MessageDispatch<'_>,
    silence: &Cell<ClientSilence>,
) -> CloseCause {
    let queue = socket.queue();
    let cursors = &socket.request().cursors;
    loop {
        let next = tokio::select! {
            biased;
            Err(cause) = dispatch.complete() => Err(cause),
            next = reader.next(silence) => next,
        };
        let message = match next {
            Ok(message) => message,
            Err(cause) => return cause,
        };
        match message.opcode {
            Opcode::Text | Opcode::Binary if cursors.are_awaited() => {
                if let Err(cause) = cursors.receive(&message.payload, queue) {
                    return cause;
                }
            }
            Opcode::Text | Opcode::Binary => {
                queue.statistics().received.inc();
                if let Err(cause) = dispatch.begin(message).await {
                    return cause;
                }
            }
            Opcode::Ping => queue.push(&TextFrame::encoded(encode(Opcode::Pong, &[&message.payload]))),
            Opcode::Pong => {}
            Opcode::Close => return CloseCause::read(&message.payload),
        }
    }
}

/// Completes when the client has sent nothing between two pings.
async fn ping_until_silent(queue: &SendQueue, silence: &Cell<ClientSilence>) {
    loop {
        sleep(PING_INTERVAL).await;
        match silence.get() {
            ClientSilence::None => {}
            ClientSilence::Awaited => silence.set(ClientSilence::Pinged),
            ClientSilence::Pinged => return,
        }
        // A page does not see pings, so it gets an empty object too.
        queue.push(&TextFrame::encoded([encode(Opcode::Ping, &[]), encode(Opcode::Text, &[b"{}"])].concat()));
    }
}

async fn end_of(token_end: Option<TokenEnd>) {
    match token_end {
        Some(TokenEnd(end)) => end.await,
        None => pending().await,
    }
}

/// The idempotency keys and the workflows of the handler count towards the caller's share, as those of a request do.
fn under_share(share: CallerShare, handling: MessageHandling) -> MessageHandling {
    let counted = Box::pin(async move {
        share.make_current();
        handling.await
    });
    Box::pin(async move { CallRules::default().around(counted).await.0 })
}

/// Clients and programs choose their codes freely, so those share a label.
fn close_label(code: u16, input: InputStage) -> String {
    if input == InputStage::Closed {
        "client".to_owned()
    } else if code < 3000 || matches!(code, 4401 | 4403) {
        code.to_string()
    } else {
        "other".to_owned()
    }
}
