//! A request over a link that its caller may cancel. The peer is then told not to begin it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use actix::Arbiter;
use synod_transport::{FlushThread, Lane};
use synod_wire::Head;
use synod_wire::error::{AskError, Cause};
use tokio::runtime::Handle;

use crate::links::{ReplyFuture, ReplyResult, Session};

/// While fewer requests than this wait on a link, who asks also sends; with more, the links' thread sends while others ask.
const FEW: usize = 128;
/// What this node says of a request that was not answered in time.
const LATE: AskError = AskError::unknown(Cause::Timeout);

/// One request, while its caller waits.
pub(crate) struct RemoteRequest {
    waiting: ReplyFuture,
    target: u64,
    /// Whether it is on its way, or with the peer.
    sent: bool,
}

impl RemoteRequest {
    pub(crate) fn new(waiting: ReplyFuture, target: u64) -> Self {
        Self { waiting, target, sent: false }
    }

    pub(crate) fn is_sent(&mut self) {
        self.sent = true;
    }

    /// Tells the peer not to begin with the request.
    fn cancel(&self) {
        if self.sent {
            let head = Head::Cancel { correlation: self.waiting.correlation(), target: self.target };
            let session = self.waiting.session();
            // In the request's own lane, so that it comes behind it.
            if let Err(error) = session.send(Lane::for_target(self.target), &head, &mut |_| Ok(())) {
                // A link that is gone has no request to cancel. Without room the peer does what it was asked for, and its answer is
                // dropped: what a cancel saves is work, never a promise.
                tracing::debug!(peer = %session.peer().name, target = self.target, ?error, "a cancel was not sent");
            }
        }
    }
}

impl Future for RemoteRequest {
    type Output = ReplyResult;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<ReplyResult> {
        let polled = Pin::new(&mut self.waiting).poll(task);
        if matches!(polled, Poll::Ready(Err(LATE))) {
            // The request may not have arrived yet, and its deadline counts from then on: a connection that was away brings both.
            self.cancel();
        }
        polled
    }
}

impl Drop for RemoteRequest {
    fn drop(&mut self) {
        if self.waiting.withdraw() {
            self.cancel();
        }
    }
}

/// Sends what stays in a lane: at once when nobody else asks, else together with what the other tasks of this thread ask in their turn.
pub(crate) fn flush(session: &Arc<Session>, lane: Lane, others: usize) {
    match Handle::try_current() {
        Ok(runtime) if others > 0 => {
            let link = session.link().clone();
            let hand = if others < FEW { FlushThread::Own } else { FlushThread::Links };
            runtime.spawn(async move { link.flush(lane, hand) });
        }
        _ => session.link().flush(lane, alone()),
    }
}

/// How this thread sends one message when the next thing to do may be what comes back.
pub(crate) fn alone() -> FlushThread {
    // The runtime of an arbiter watches sockets; another one may not.
    if Arbiter::try_current().is_some() { FlushThread::Alone } else { FlushThread::Own }
}
