//! The one body type of requests and responses. A stream is read only as fast as its receiver takes it.

use std::cell::OnceCell;
use std::fmt;
use std::mem::take;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use hyper::{HeaderMap, StatusCode};
use synod::error::Outcome;
use tokio::time::{Sleep, sleep};

use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;
use crate::message::framing::peer_error;
use crate::message::grpc;
use crate::message::streams::{BodyCutoff, StreamKind};
use crate::message::upload::{Upload, UploadState};

/// A body in memory, or a stream from a client or an instance. The default is empty.
#[derive(Default)]
pub struct Body {
    content: Content,
    /// The number of bytes that were taken.
    bytes: u64,
    is_complete: bool,
    has_error_trailers: bool,
    on_end: Option<Box<dyn FnOnce(BodyEnd)>>,
    cutoff: Option<Box<BodyCutoff>>,
}

/// How a body ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BodyEnd {
    /// The number of bytes that were passed on.
    pub bytes: u64,
    /// False if the sender failed or the receiver left before the end.
    pub is_complete: bool,
    /// It ended with a status of gRPC other than OK.
    pub(crate) has_error_trailers: bool,
}

/// Gets the error of a client's stream. HTTP/2 reports only that a request was reset, not that its body is the reason.
pub(crate) type BodyFailure = Rc<OnceCell<ProxyError>>;

type TrailerEdit = Box<dyn FnOnce(&mut HeaderMap)>;

enum Content {
    Memory(Bytes, Option<Box<HeaderMap>>),
    Request(Box<RequestStream>),
    Response(Incoming),
    Boxed(Pin<Box<dyn HttpBody<Data = Bytes, Error = ProxyError>>>),
}

/// The body of a client's request, with its limits.
struct RequestStream {
    incoming: Incoming,
    bytes_max: u64,
    pause_max: Duration,
    /// Runs while the client is silent although the receiver waits.
    pause: Option<Pin<Box<Sleep>>>,
    upload: Upload,
    edit_trailers: Option<TrailerEdit>,
    failure: BodyFailure,
}

impl Body {
    /// A body with these bytes.
    pub fn full(bytes: impl Into<Bytes>) -> Self {
        Self::of(Content::Memory(bytes.into(), None))
    }

    /// The body of a client's request. It fails after `bytes_max`, or when the client is silent for `pause_max`.
    pub(crate) fn of_request(incoming: Incoming, bytes_max: u64, pause_max: Duration) -> Self {
        if incoming.is_end_stream() {
            return Self::default();
        }
        let stream = RequestStream {
            incoming,
            bytes_max,
            pause_max,
            pause: None,
            upload: Upload::default(),
            edit_trailers: None,
            failure: Rc::default(),
        };
        Self::of(Content::Request(Box::new(stream)))
    }

    /// The body of an instance's response.
    pub(crate) fn of_response(incoming: Incoming) -> Self {
        Self::of(Content::Response(incoming))
    }

    pub(crate) fn of_stream(stream: impl HttpBody<Data = Bytes, Error = ProxyError> + 'static) -> Self {
        Self::of(Content::Boxed(Box::pin(stream)))
    }

    const fn of(content: Content) -> Self {
        Self { content, bytes: 0, is_complete: false, has_error_trailers: false, on_end: None, cutoff: None }
    }

    /// Calls `ended` when the body is dropped. The server drops the body of a 101 when its tunnel ends.
    pub fn on_end(&mut self, ended: impl FnOnce(BodyEnd) + 'static) {
        self.on_end = Some(match self.on_end.take() {
            None => Box::new(ended),
            Some(earlier) => Box::new(move |end| {
                earlier(end);
                ended(end);
            }),
        });
    }

    /// Lets the body fail at `cutoff`. That of a 101 ends its tunnel.
    pub(crate) fn end_at(&mut self, cutoff: Cutoff) {
        self.end_stream_at(cutoff, StreamKind::Stream);
    }

    /// As [`Body::end_at`], unless the body belongs to a unary call of gRPC.
    pub(crate) fn end_stream_at(&mut self, cutoff: Cutoff, kind: StreamKind) {
        self.cutoff = Some(Box::new(BodyCutoff::new(cutoff, kind)));
    }

    /// The last frame of a body that has reached its cutoff.
    fn cut(&self, error: ProxyError) -> Poll<Option<FrameResult>> {
        if let Some(failure) = self.failure() {
            failure.get_or_init(|| error.clone());
        }
        Poll::Ready(Some(Err(error)))
    }

    /// Never ready without a cutoff.
    pub(crate) fn poll_cutoff(&mut self, context: &mut Context<'_>) -> Poll<ProxyError> {
        self.cutoff.as_mut().map_or(Poll::Pending, |cutoff| cutoff.poll_reached(context))
    }

    /// Lowers the limit of a client's stream. It fails at once if the declared length is above that.
    pub(crate) fn limit(&mut self, bytes_max: u64) -> Result<(), ProxyError> {
        if let Content::Request(stream) = &mut self.content {
            stream.bytes_max = stream.bytes_max.min(bytes_max);
        }
        if self.size_hint().lower() > bytes_max { Err(too_large(bytes_max)) } else { Ok(()) }
    }

    /// Reads the whole body into memory, where it stays, and returns its bytes.
    ///
    /// # Errors
    /// 413 for more than `bytes_max`, 408 for a silent client, 400 for a body that breaks off.
    pub async fn read_all(&mut self, bytes_max: usize) -> Result<Bytes, ProxyError> {
        if self.size_hint().lower() > bytes_max as u64 {
            return Err(too_large(bytes_max as u64));
        }
        let (mut all, mut trailers) = (BytesMut::new(), None);
        while let Some(frame) = self.frame().await {
            match frame?.into_data() {
                Ok(data) if data.len() > bytes_max - all.len() => return Err(too_large(bytes_max as u64)),
                Ok(data) => all.extend_from_slice(&data),
                Err(frame) => trailers = frame.into_trailers().ok().map(Box::new),
            }
        }
        let all = all.freeze();
        // A body that has arrived whole is no stream.
        self.cutoff.take_if(|cutoff| cutoff.is_undecided());
        (self.content, self.bytes, self.is_complete) = (Content::Memory(all.clone(), trailers), 0, false);
        Ok(all)
    }

    /// `None` unless the body is a client's stream.
    pub(crate) fn failure(&self) -> Option<BodyFailure> {
        match &self.content {
            Content::Request(stream) => Some(stream.failure.clone()),
            Content::Memory(..) | Content::Response(_) | Content::Boxed(_) => None,
        }
    }

    /// Lets `edit` change the trailers of a client's stream when they arrive.
    pub(crate) fn edit_trailers(&mut self, edit: impl FnOnce(&mut HeaderMap) + 'static) {
        if let Content::Request(stream) = &mut self.content {
            stream.edit_trailers = Some(Box::new(edit));
        }
    }

    /// The progress of a client's stream.
    pub(crate) fn upload(&self) -> Option<Upload> {
        match &self.content {
            Content::Request(stream) => Some(stream.upload.clone()),
            Content::Memory(..) | Content::Response(_) | Content::Boxed(_) => None,
        }
    }

    /// Empties a body in memory, and returns the number of its bytes. A stream stays.
    pub(crate) fn discard(&mut self) -> usize {
        if let Content::Memory(data, _) = &mut self.content { take(data).len() } else { 0 }
    }

    /// A copy, if the body is in memory.
    pub(crate) fn try_clone(&self) -> Option<Self> {
        match &self.content {
            Content::Memory(data, trailers) => {
                Some(Self::of(Content::Memory(data.clone(), trailers.clone())))
            }
            Content::Request(_) | Content::Response(_) | Content::Boxed(_) => None,
        }
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = ProxyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<FrameResult>> {
        let this = self.get_mut();
        if let Poll::Ready(error) = this.poll_cutoff(context) {
            return this.cut(error);
        }
        let frame = match &mut this.content {
            Content::Memory(data, _) if !data.is_empty() => Some(Ok(Frame::data(take(data)))),
            Content::Memory(_, trailers) => trailers.take().map(|trailers| Ok(Frame::trailers(*trailers))),
            Content::Request(stream) => ready!(stream.poll_frame(this.bytes, context))
                .map(|frame| frame.map_err(|error| stream.failure.get_or_init(|| error).clone())),
            Content::Boxed(stream) => ready!(stream.as_mut().poll_frame(context)),
            Content::Response(incoming) => {
                ready!(Pin::new(incoming).poll_frame(context)).map(|frame| frame.map_err(broken_response))
            }
        };
        if let (Some(cutoff), Some(Ok(frame))) = (&mut this.cutoff, &frame)
            && let Some(Err(error)) = frame.data_ref().map(|data| cutoff.admit(data, context))
        {
            return this.cut(error);
        }
        match &frame {
            Some(Ok(frame)) => match frame.data_ref() {
                Some(data) => this.bytes += data.len() as u64,
                None => {
                    this.is_complete = true;
                    this.has_error_trailers = frame.trailers_ref().is_some_and(grpc::is_error);
                }
            },
            Some(Err(_)) => {}
            None => this.is_complete = true,
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        match &self.content {
            Content::Memory(data, trailers) => data.is_empty() && trailers.is_none(),
            Content::Request(stream) => stream.incoming.is_end_stream(),
            Content::Response(incoming) => incoming.is_end_stream(),
            Content::Boxed(stream) => stream.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Memory(data, _) => SizeHint::with_exact(data.len() as u64),
            Content::Request(stream) => stream.incoming.size_hint(),
            Content::Response(incoming) => incoming.size_hint(),
            Content::Boxed(stream) => stream.size_hint(),
        }
    }
}

pub(crate) type FrameResult = Result<Frame<Bytes>, ProxyError>;

impl RequestStream {
    fn poll_frame(&mut self, bytes: u64, context: &mut Context<'_>) -> Poll<Option<FrameResult>> {
        let Poll::Ready(frame) = Pin::new(&mut self.incoming).poll_frame(context) else {
            self.upload.set(UploadState::WaitsForClient);
            ready!(self.pause.get_or_insert_with(|| Box::pin(sleep(self.pause_max))).as_mut().poll(context));
            if self.upload.may_pause() {
                self.pause = None;
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let message =
                format!("the client sent nothing of the body for {} ms", self.pause_max.as_millis());
            return Poll::Ready(Some(Err(ProxyError::new(
                StatusCode::REQUEST_TIMEOUT,
                "slow_body",
                message,
            ))));
        };
        self.pause = None;
        self.upload.set(UploadState::Advanced);
        Poll::Ready(frame.map(|frame| match frame {
            Ok(frame) if bytes + frame.data_ref().map_or(0, Bytes::len) as u64 > self.bytes_max => {
                Err(too_large(self.bytes_max))
            }
            Ok(mut frame) => {
                if let Some(trailers) = frame.trailers_mut()
                    && let Some(edit) = self.edit_trailers.take()
                {
                    edit(trailers);
                }
                Ok(frame)
            }
            Err(_) => {
                Err(ProxyError::bad_request("bad_body", "the body of the request is malformed or incomplete"))
            }
        }))
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        if let Some(ended) = self.on_end.take() {
            let is_complete = self.is_complete || self.size_hint().exact() == Some(0) || self.is_end_stream();
            ended(BodyEnd { bytes: self.bytes, is_complete, has_error_trailers: self.has_error_trailers });
        }
    }
}

impl Default for Content {
    fn default() -> Self {
        Self::Memory(Bytes::new(), None)
    }
}

impl From<String> for Body {
    fn from(text: String) -> Self {
        Self::full(text)
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Body").field("size", &self.size_hint()).finish_non_exhaustive()
    }
}

/// Status 413.
pub(crate) fn too_large(bytes_max: u64) -> ProxyError {
    let message = format!("the body of the request has more than {bytes_max} bytes");
    ProxyError::new(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", message)
}

fn broken_response(error: hyper::Error) -> ProxyError {
    let cause = match peer_error(&error).filter(|error| error.is_reset()).and_then(h2::Error::reason) {
        Some(h2::Reason::CANCEL) => grpc::CANCELLED,
        Some(h2::Reason::REFUSED_STREAM) | None => "bad_response",
        Some(_) => grpc::RESET,
    };
    ProxyError::new(StatusCode::BAD_GATEWAY, cause, format_args!("the response broke off: {error}"))
        .with_outcome(Outcome::Unknown)
}
