//! Tells streams, which end with their token, from ordinary requests and downloads, which do not.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, Response, StatusCode};
use tokio::time::{Sleep, sleep};

use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;

/// A message of gRPC begins with a byte of flags, and its length in four bytes.
const PREFIX_BYTES: usize = 5;
/// In gRPC-Web, this flag marks the status that follows the last message.
const STATUS_FLAG: u8 = 0x80;
/// Maximum pause before or after the only message of a unary call.
const UNARY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// What the headers say about a body that can be a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamKind {
    /// An event stream, a WebSocket, or gRPC-Web in Base64, whose messages the gateway cannot count.
    Stream,
    /// gRPC has the same headers for a stream and for a unary call.
    Grpc,
}

/// The moment at which a body fails.
pub(super) struct BodyCutoff {
    moment: Cutoff,
    /// Set while the body may belong to a unary call of gRPC, which the moment does not end.
    unary: Option<UnaryBody>,
}

/// The progress of a body of gRPC that has had at most one message.
#[derive(Default)]
struct UnaryBody {
    prefix: Vec<u8>,
    /// The bytes of the message that are still to come.
    bytes_left: usize,
    /// Runs while the body is idle after the moment.
    pause: Option<Pin<Box<Sleep>>>,
}

impl StreamKind {
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let media_type =
            headers.get(CONTENT_TYPE)?.as_bytes().split(|it| matches!(it, b';' | b'+')).next()?;
        let is = |name: &str| media_type.trim_ascii().eq_ignore_ascii_case(name.as_bytes());
        if is("text/event-stream") || is("application/grpc-web-text") {
            return Some(Self::Stream);
        }
        (is("application/grpc") || is("application/grpc-web")).then_some(Self::Grpc)
    }

    pub(crate) fn of_response<B>(response: &Response<B>) -> Option<Self> {
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return Some(Self::Stream);
        }
        Self::of(response.headers())
    }
}

impl BodyCutoff {
    pub(super) fn new(moment: Cutoff, kind: StreamKind) -> Self {
        Self { moment, unary: (kind == StreamKind::Grpc).then(UnaryBody::default) }
    }

    pub(super) const fn is_undecided(&self) -> bool {
        self.unary.is_some()
    }

    pub(super) fn poll_reached(&mut self, context: &mut Context<'_>) -> Poll<ProxyError> {
        let error = ready!(self.moment.poll_reached(context));
        if let Some(unary) = &mut self.unary {
            ready!(unary.poll_idle(context));
        }
        Poll::Ready(error)
    }

    /// Takes the next data of the body. Fails if they show that the body is a stream, and the moment has come.
    pub(super) fn admit(&mut self, data: &[u8], context: &mut Context<'_>) -> Result<(), ProxyError> {
        if self.unary.take_if(|unary| unary.has_second_message(data)).is_none() {
            return Ok(());
        }
        match self.moment.poll_reached(context) {
            Poll::Ready(error) => Err(error),
            Poll::Pending => Ok(()),
        }
    }
}

impl UnaryBody {
    /// Ready once the body has stayed open for too long outside its message.
    fn poll_idle(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.bytes_left > 0 {
            return Poll::Pending;
        }
        self.pause.get_or_insert_with(|| Box::pin(sleep(UNARY_PAUSE_MAX))).as_mut().poll(context)
    }

    /// Counts the next data.
    fn has_second_message(&mut self, data: &[u8]) -> bool {
        let (prefix, data) = data.split_at(data.len().min(PREFIX_BYTES - self.prefix.len()));
        self.prefix.extend_from_slice(prefix);
        if !prefix.is_empty()
            && let [_, a, b, c, d] = self.prefix[..]
        {
            self.bytes_left = u32::from_be_bytes([a, b, c, d]) as usize;
            self.pause = None;
        }
        let (message, rest) = data.split_at(data.len().min(self.bytes_left));
        self.bytes_left -= message.len();
        match *rest {
            [] => false,
            [flags, ..] if flags & STATUS_FLAG == 0 => true,
            // The status ends the call, however many frames it takes.
            _ => {
                self.bytes_left = usize::MAX;
                false
            }
        }
    }
}
