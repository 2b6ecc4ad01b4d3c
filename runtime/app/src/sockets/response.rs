//! [`SocketResponse`]: the answer 101, whose body takes the frames from the socket's queue.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::http::header::SEC_WEBSOCKET_ACCEPT;
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, Responder};
use synod::internal::actors::actor::ShareCharge;
use tokio::sync::OwnedSemaphorePermit;

use crate::sockets::queue::SendQueue;

/// The answer that opens a WebSocket. Return it from the handler: dropping it ends the socket and its actor.
#[must_use = "return it from the handler"]
pub struct SocketResponse {
    accept_key: String,
    body: SocketBody,
}

struct SocketBody {
    queue: SendQueue,
    /// The server writes its buffer whenever the body is pending. So frames that wait together take one write.
    is_written: bool,
    _connection: Option<OwnedSemaphorePermit>,
    _share: Option<ShareCharge>,
}

impl SocketResponse {
    /// `connection` counts it towards the port's limit.
    pub(crate) fn new(
        accept_key: String,
        queue: SendQueue,
        connection: Option<OwnedSemaphorePermit>,
    ) -> Self {
        Self {
            accept_key,
            body: SocketBody { queue, is_written: false, _connection: connection, _share: None },
        }
    }

    /// Counts the connection for its client. That lasts longer than the socket if the client does not read the close frame.
    pub(crate) fn with_share(mut self, charge: Option<ShareCharge>) -> Self {
        self.body._share = charge;
        self
    }
}

impl Responder for SocketResponse {
    type Body = BoxBody;

    fn respond_to(self, _: &HttpRequest) -> HttpResponse {
        HttpResponse::SwitchingProtocols()
            .upgrade("websocket")
            .insert_header((SEC_WEBSOCKET_ACCEPT, self.accept_key))
            .body(self.body)
    }
}

impl MessageBody for SocketBody {
    type Error = Infallible;

    /// A response 101 has no header for it. The server closes the connection at once when a body ends short of its size, as RFC 6455
    /// demands after the close frames. After a stream it would wait a second for the client, which waits for the server.
    fn size(&self) -> BodySize {
        BodySize::Sized(u64::MAX)
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Infallible>>> {
        let mut next = self.queue.poll_chunk(task);
        if matches!(next, Poll::Ready(None)) && !self.is_written {
            task.waker().wake_by_ref();
            next = Poll::Pending;
        }
        self.is_written = next.is_pending();
        next.map(|chunk| chunk.map(Ok))
    }
}

impl Drop for SocketBody {
    fn drop(&mut self) {
        self.queue.disconnect();
    }
}
