//! Keeps the beginning of a streamed body, so that a stream that an instance has not processed can be sent again.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::StatusCode;
use hyper::body::{Body as HttpBody, Frame};

use crate::message::body::{Body, FrameResult};
use crate::message::error::ProxyError;

/// Maximum size of a body that is kept for further attempts.
pub(super) const KEPT_BYTES_MAX: usize = 64 * 1024;
/// Each frame keeps its receive buffer in memory.
const KEPT_FRAMES_MAX: usize = 64;

/// Frames are kept until it is dropped.
#[derive(Debug)]
pub(super) struct ReplayBuffer(Rc<RefCell<State>>);

#[derive(Debug)]
struct State {
    source: Body,
    frames: Vec<Frame<Bytes>>,
    bytes: usize,
    is_recording: bool,
    /// The number of the only reader that may read.
    newest: u32,
}

struct ReplayReader {
    state: Rc<RefCell<State>>,
    number: u32,
    position: usize,
}

impl ReplayBuffer {
    pub(super) fn new(source: Body) -> Self {
        Self(Rc::new(RefCell::new(State {
            source,
            frames: Vec::new(),
            bytes: 0,
            is_recording: true,
            newest: 0,
        })))
    }

    /// The body from its beginning, if that is still kept. Earlier readers fail from now on.
    pub(super) fn reader(&self) -> Option<Body> {
        let mut state = self.0.borrow_mut();
        state.newest += 1;
        let reader = ReplayReader { state: self.0.clone(), number: state.newest, position: 0 };
        state.is_recording.then(|| Body::of_stream(reader))
    }
}

impl Drop for ReplayBuffer {
    fn drop(&mut self) {
        self.0.borrow_mut().is_recording = false;
    }
}

impl HttpBody for ReplayReader {
    type Data = Bytes;
    type Error = ProxyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<FrameResult>> {
        let this = self.get_mut();
        let state = &mut *this.state.borrow_mut();
        if this.number != state.newest {
            let error =
                ProxyError::new(StatusCode::BAD_GATEWAY, "connection_lost", "another attempt has the body");
            return Poll::Ready(Some(Err(error)));
        }
        if let Some(frame) = state.frames.get(this.position) {
            this.position += 1;
            return Poll::Ready(Some(Ok(copy(frame))));
        }
        let next = ready!(Pin::new(&mut state.source).poll_frame(context));
        let size = |frame: &Frame<Bytes>| frame.data_ref().map_or(0, Bytes::len);
        let has_room = state.is_recording && state.frames.len() < KEPT_FRAMES_MAX;
        match &next {
            Some(Ok(frame)) if has_room && state.bytes + size(frame) <= KEPT_BYTES_MAX => {
                state.frames.push(copy(frame));
                state.bytes += size(frame);
                this.position += 1;
            }
            Some(_) => (state.frames, state.is_recording) = (Vec::new(), false),
            None => state.source = Body::default(),
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        let state = self.state.borrow();
        self.position >= state.frames.len() && state.source.is_end_stream()
    }
}

fn copy(frame: &Frame<Bytes>) -> Frame<Bytes> {
    match frame.data_ref() {
        Some(data) => Frame::data(data.clone()),
        None => Frame::trailers(frame.trailers_ref().cloned().unwrap_or_default()),
    }
}
